package deploy

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/api"
)

// volumeSetting names one label of one volume.
type volumeSetting struct{ volume, label string }

// warnOfOverriddenVolumeLabels warns if a service that the deployment leaves unchanged keeps a volume from getting a
// label of the files. If services give a label different values, the leader takes the value of the first service by name.
func (p *planner) warnOfOverriddenVolumeLabels() {
	type choice struct{ service, value string }
	chosen := map[volumeSetting]choice{}
	var warnings []string
	specs := p.labelingServices()
	for _, name := range slices.Sorted(maps.Keys(specs)) {
		for setting, value := range volumeSettingsOf(specs[name]) {
			first, isChosen := chosen[setting]
			switch {
			case !isChosen:
				chosen[setting] = choice{name, value}
			case first.value != value && p.stack.Has(name) && !p.stack.Has(first.service):
				remedy := fmt.Sprintf("remove that service with 'shoal service rm %s', or deploy it with the new label", first.service)
				if p.stack.Defines(first.service) {
					remedy = "deploy that service, too"
				}
				warnings = append(warnings, fmt.Sprintf("volume %s: %s=%s has no effect, because service %s still sets %[2]s=%[5]s: %[6]s",
					setting.volume, setting.label, value, first.service, first.value, remedy))
			}
		}
	}
	slices.Sort(warnings)
	for _, warning := range slices.Compact(warnings) {
		p.warnAboutStack(warning)
	}
}

// labelingServices returns the services whose volume labels count after the deployment, by name.
func (p *planner) labelingServices() map[string]*swarm.ServiceSpec {
	specs := map[string]*swarm.ServiceSpec{}
	for name, s := range p.had {
		if !isReplaced(s.Spec) && !api.IsOnlyForRun(s.Spec.Labels) {
			specs[name] = &s.Spec
		}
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
	return specs
}

// volumeSettingsOf returns the settings that a service gives its volumes. It leaves out the backup commands, because
// each service runs its own.
func volumeSettingsOf(spec *swarm.ServiceSpec) map[volumeSetting]string {
	settings := map[volumeSetting]string{}
	for _, m := range api.VolumeMounts(spec.Name, spec, 1) {
		for label, value := range m.Labels {
			isCommand := label == api.BeforeBackupLabel || label == api.AfterBackupLabel
			if strings.HasPrefix(label, api.SettingPrefix) && !isCommand && m.RunsOnHomeNode() {
				settings[volumeSetting{m.Name, label}] = value
			}
		}
	}
	return settings
}
