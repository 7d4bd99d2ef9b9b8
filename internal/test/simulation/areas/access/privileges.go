package access

import (
	"slices"
	"strings"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
)

// feature is a setting of a service that requires a privilege.
type feature struct {
	privilege string // as "token create --allow" takes it
	// flag and value ask "service create" for the feature. "service update" has the same flag with the suffix "-add".
	flag, value string
}

// featureNames lists the values of the argument "with". Stack files can have the first fileFeatures of them.
func featureNames() []string {
	return []string{
		"bind", "capability", "privileged", "secret",
		"config", "network", "volume", "volume-options", "host", "device", "pid", "runtime", "syslog", "hook",
	}
}

const fileFeatures = 4

// featureOf returns the feature in the argument "with" of a step.
func featureOf(r *play.Run, step story.Args) (feature, bool) {
	dir := r.Dir("host-files")
	f, ok := map[string]feature{
		"bind":           {"bind:" + dir, "mount", "type=bind,dst=/host,readonly,src=" + dir},
		"capability":     {"capability:NET_ADMIN", "cap-add", "NET_ADMIN"},
		"privileged":     {"privileged", "label", "shoal.privileged=true"},
		"secret":         {"secret:vault_key", "secret", "vault_key"},
		"config":         {"config:vault_conf", "config", "vault_conf"},
		"network":        {"network:vault_default", "network", "vault_default"},
		"volume":         {"volume:vault_data", "mount", "src=vault_data,dst=/vault,readonly"},
		"volume-options": {"volume-options", "mount", "dst=/scratch,volume-opt=type=tmpfs,volume-opt=device=tmpfs"},
		"host":           {"host-network", "network", "host"},
		"device":         {"device", "label", "shoal.devices=/dev/null"},
		"pid":            {"privileged", "label", "shoal.host-namespaces=pid"},
		"hook":           {"privileged", "label", `shoal.post-start=[{"command":["echo"],"privileged":true}]`},
		"runtime":        {"runtime:runsc", "label", "shoal.runtime=runsc"},
		"syslog":         {"log-driver:syslog", "log-opt", "syslog-address=unix://" + dir + "/log.sock"},
	}[step.Get("with")]
	return f, ok
}

// flags returns the flags that give a service the feature.
func (f feature) flags(updating bool) []string {
	switch {
	case f.flag == "log-opt":
		return []string{"--log-driver", "syslog", "--log-opt", f.value}
	case updating && f.flag != "cap-add":
		return []string{"--" + f.flag + "-add", f.value}
	}
	return []string{"--" + f.flag, f.value}
}

// sometimesPrivileged adds a feature that stack files can have.
func sometimesPrivileged(d *play.Draft, args story.Args, probability float64) story.Args {
	if !d.Chance(probability) {
		return args
	}
	return args.With("with", play.OneOf(d, featureNames()[:fileFeatures]...))
}

// allowInCluster lets the cluster accept a feature, so that only the role of a token can be the reason for a refusal.
// It reports whether the cluster accepts the feature.
func (a *area) allowInCluster(r *play.Run, f feature) bool {
	isGuarded := f.privilege == "privileged" || f.privilege == "device"
	if !isGuarded || r.State().Cluster().Spec.Labels["shoal.allow-privileged"] == "true" {
		return true
	}
	return a.admin(r, "swarm", "update", "--allow-privileged").OK()
}

// stackOfService returns the stack of a spec. A canary without a stack belongs to the stack of its service.
func stackOfService(spec *swarm.ServiceSpec) string {
	if stack := spec.Labels[api.StackLabel]; stack != "" {
		return stack
	}
	for _, stack := range ownStacks() {
		if spec.Labels[api.CanaryOfLabel] == stack+"_web" {
			return stack
		}
	}
	return ""
}

// privilegesOf returns the privileges that the author of a spec needs, as the table in docs/reference/access-control.md lists them.
func privilegesOf(v *store.View, spec *swarm.ServiceSpec) (privileges []string) {
	add := func(isNeeded bool, privilege string) {
		if isNeeded {
			privileges = append(privileges, privilege)
		}
	}
	use := func(kind, name string) {
		add(strings.HasPrefix(name, vaultStack+"_") && stackOfService(spec) != vaultStack, kind+":"+name)
	}
	task, container := spec.TaskTemplate, spec.TaskTemplate.ContainerSpec
	for _, m := range container.Mounts {
		add(m.Type == mount.TypeBind, "bind:"+m.Source)
		add(m.VolumeOptions != nil && m.VolumeOptions.DriverConfig != nil && len(m.VolumeOptions.DriverConfig.Options) > 0, "volume-options")
		use("volume", m.Source)
	}
	for _, capability := range container.CapabilityAdd {
		add(true, "capability:"+strings.TrimPrefix(capability, "CAP_"))
	}
	for _, secret := range container.Secrets {
		use("secret", secret.SecretName)
	}
	for _, config := range container.Configs {
		use("config", config.ConfigName)
	}
	for _, attachment := range task.Networks {
		name := attachment.Target
		if n, ok := v.Networks.Get(name); ok {
			name = n.Spec.Name
		}
		add(name == "host", "host-network")
		use("network", name)
	}
	add(spec.Labels["shoal.privileged"] == "true" || spec.Labels["shoal.host-namespaces"] != "", "privileged")
	add(strings.Contains(spec.Labels["shoal.post-start"], `"privileged":true`), "privileged")
	add(spec.Labels["shoal.devices"] != "", "device")
	add(spec.Labels["shoal.runtime"] != "", "runtime:"+spec.Labels["shoal.runtime"])
	add(task.LogDriver != nil && strings.HasPrefix(task.LogDriver.Options["syslog-address"], "unix:"), "log-driver:syslog")
	slices.Sort(privileges)
	return slices.Compact(privileges)
}
