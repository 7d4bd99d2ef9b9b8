package deploy

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// volumeSetting names one label of one volume.
type volumeSetting struct{ volume, label string }

// warnOfOverriddenVolumeLabels warns if services that the deployment leaves unchanged keep a volume from getting a
// label of the files. If services give a label different values, the leader takes the value of the first service by name.
func (p *planner) warnOfOverriddenVolumeLabels() {
	type given struct{ service, value string }
	// earlier has the values of the unchanged services that sort before the first deployed service with the setting.
	earlier := map[volumeSetting][]given{}
	wanted := map[volumeSetting]string{}
	specs := p.labelingServices()
	for _, name := range slices.Sorted(maps.Keys(specs)) {
		for setting, value := range volumeSettingsOf(specs[name]) {
			switch _, isFound := wanted[setting]; {
			case isFound:
			case p.stack.Has(name):
				wanted[setting] = value
			default:
				earlier[setting] = append(earlier[setting], given{name, value})
			}
		}
	}
	var warnings []string
	for setting, value := range wanted {
		if len(earlier[setting]) == 0 || earlier[setting][0].value == value {
			continue
		}
		var others []string
		for _, g := range earlier[setting] {
			if g.value != value {
				others = append(others, fmt.Sprintf("service %s still sets %s", g.service, g.value))
			}
		}
		warnings = append(warnings, fmt.Sprintf("volume %s: %s=%s has no effect, because %s: deploy all services of the volume "+
			"with the same label, or remove those that you no longer need with 'shoal service rm'",
			setting.volume, setting.label, value, strings.Join(others, " and ")))
	}
	slices.Sort(warnings)
	for _, warning := range warnings {
		p.warnAboutStack(warning)
	}
}

// labelingServices returns the services whose volume labels count after the deployment, by name.
func (p *planner) labelingServices() map[string]*swarm.ServiceSpec {
	specs := map[string]*swarm.ServiceSpec{}
	for name, s := range p.had {
		specs[name] = &s.Spec
	}
	for _, op := range p.result.operations {
		isRemoval := op.Kind == api.KindService && op.Verb == VerbRemove
		switch {
		case isRemoval || op.takeover != nil:
			delete(specs, op.Name)
		case op.service != nil:
			specs[op.Name] = &op.service.Spec
		}
	}
	maps.DeleteFunc(specs, func(_ string, spec *swarm.ServiceSpec) bool {
		return isReplaced(*spec) || api.IsOnlyForRun(spec.Labels)
	})
	return specs
}

// volumeSettingsOf returns the settings that a service gives its volumes. It leaves out the backup commands, because
// each service runs its own.
func volumeSettingsOf(spec *swarm.ServiceSpec) map[volumeSetting]string {
	settings := map[volumeSetting]string{}
	for _, m := range api.WithNoHome(api.VolumeMounts(spec.Name, spec, 1), spec.Labels) {
		for label, value := range m.Labels {
			isCommand := label == api.BeforeBackupLabel || label == api.AfterBackupLabel
			if strings.HasPrefix(label, api.SettingPrefix) && !isCommand && m.RunsOnHomeNode() {
				settings[volumeSetting{m.Name, label}] = value
			}
		}
	}
	return settings
}
