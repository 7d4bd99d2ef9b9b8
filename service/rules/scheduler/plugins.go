package scheduler

import (
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Plugin is something that a task requires from the container engine: a volume, log or network driver, or a runtime.
type Plugin struct{ Type, Name string }

// AddNodeLocal adds the driver of a node-local network to the plugins that the request requires.
func (q *Request) AddNodeLocal(n *api.Network) {
	if p := (Plugin{"Network", n.Driver()}); !slices.Contains(q.Plugins, p) {
		q.Plugins = append(q.Plugins, p)
	}
}

// plugins returns the plugins that a spec requires, except for those that every engine has.
func plugins(s *swarm.ServiceSpec) (out []Plugin) {
	t := &s.TaskTemplate
	add := func(typ, name string) {
		if p := (Plugin{typ, name}); !slices.Contains(out, p) {
			out = append(out, p)
		}
	}
	if c := t.ContainerSpec; c != nil {
		for _, m := range c.Mounts {
			if o := m.VolumeOptions; m.Type == mount.TypeVolume && o != nil && o.DriverConfig != nil {
				if name := o.DriverConfig.Name; name != "" && name != "local" {
					add("Volume", name)
				}
			}
		}
	}
	for _, n := range api.PredefinedOf(t) {
		add("Network", n.Spec.Name) // Nodes with a different operating system do not have this network driver.
	}
	if l := t.LogDriver; l != nil && l.Name != "" && l.Name != "none" {
		add("Log", l.Name)
	}
	if settings, err := api.ReadSettings(s.Labels); err == nil && !api.CommonRuntime(settings.Runtime) {
		add(api.RuntimePlugin, settings.Runtime)
	}
	return out
}

// pluginNames excludes nodes whose engine lacks one of the plugins.
type pluginNames []Plugin

func (f pluginNames) accepts(n *node) bool { return f.missing(n) < 0 }

func (f pluginNames) refusal(r refused) string {
	p := f[f.missing(r.nodes[0])]
	if p.Type == api.RuntimePlugin {
		return fmt.Sprintf("missing runtime%s: %s", r.on(), p.Name)
	}
	return fmt.Sprintf("missing plugin%s: %s driver %s", r.on(), strings.ToLower(p.Type), p.Name)
}

// HasRuntime reports whether a node's engine has a runtime, according to what the engine reports.
func HasRuntime(n *api.Node, name string) bool {
	return pluginNames{{api.RuntimePlugin, name}}.missing(&node{Node: n}) < 0
}

// HasLogDriver reports whether a node's engine has a log driver, according to what the engine reports.
func HasLogDriver(n *api.Node, name string) bool {
	return name == "none" || pluginNames{{"Log", name}}.missing(&node{Node: n}) < 0
}

// missing returns the index of the first plugin that a node does not have, or -1. If an engine lists no
// plugins of a type at all, its plugins of that type are unknown and assumed to be present. Runtimes are an
// exception, because they are listed only if the engine has more than the default runtime.
func (f pluginNames) missing(n *node) int {
	return slices.IndexFunc(f, func(p Plugin) bool {
		told := p.Type == api.RuntimePlugin
		for _, have := range n.Description.Engine.Plugins {
			if have.Type != p.Type {
				continue
			}
			if strings.TrimSuffix(have.Name, ":latest") == strings.TrimSuffix(p.Name, ":latest") {
				return false
			}
			told = true
		}
		return told
	})
}
