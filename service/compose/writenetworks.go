package compose

import (
	"fmt"
	"maps"
	"slices"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func (w writer) attachments(key string, attached []swarm.NetworkAttachmentConfig) any {
	all, plain := map[string]any{}, true
	for _, n := range attached {
		name := n.Target
		if own, ok := api.Predefined(name); ok {
			name = own.Spec.Name
		}
		as := w.network(name)
		f := fields{}
		aliases := slices.Clone(n.Aliases)
		if i := slices.Index(aliases, key); i >= 0 {
			aliases = slices.Delete(aliases, i, i+1)
		} else if container.NetworkMode(name).IsUserDefined() {
			f["use_service_name_alias"] = false
		}
		f.set("aliases", list(aliases))
		f.set("driver_opts", mapping(n.DriverOpts))
		all[as] = nil
		if len(f) > 0 {
			all[as], plain = map[string]any(f), false
		}
	}
	names := slices.Sorted(maps.Keys(all))
	switch {
	case plain && slices.Equal(names, []string{"default"}):
		return nil
	case plain:
		return list(names)
	}
	return all
}

// network declares a network in the stack file, and returns the network's name in the file.
func (w writer) network(name string) string {
	for _, n := range w.networks {
		if n.Name != name || n.Labels[LabelNamespace] != w.stack {
			continue
		}
		f := fields{}
		if n.Driver != "overlay" {
			f.set("driver", n.Driver)
		}
		f.set("internal", n.Internal)
		f.set("attachable", n.Attachable)
		f.set("labels", labels(n.Labels))
		options := maps.Clone(n.Options)
		maps.DeleteFunc(options, func(name, _ string) bool { return !slices.Contains(overlayOptions, name) })
		f.set("driver_opts", mapping(options))
		if w.own(name) == "default" && len(f) == 0 {
			return "default" // Every stack has a default network, so it needs no declaration.
		}
		return w.declare("networks", name, false, f)
	}
	return w.declare("networks", name, true, nil)
}

func ports(e *swarm.EndpointSpec) (out []any) {
	if e == nil {
		return nil
	}
	for _, p := range e.Ports {
		if p.PublishMode == swarm.PortConfigPublishModeHost {
			f := fields{"target": p.TargetPort, "mode": "host"}
			f.set("published", p.PublishedPort)
			f.set("protocol", string(p.Protocol))
			out = append(out, map[string]any(f))
			continue
		}
		text := fmt.Sprint(p.TargetPort)
		if p.PublishedPort != 0 {
			text = fmt.Sprintf("%d:%d", p.PublishedPort, p.TargetPort)
		}
		if p.Protocol != "" && p.Protocol != swarm.PortConfigProtocolTCP {
			text += "/" + string(p.Protocol)
		}
		out = append(out, text)
	}
	return out
}
