package serviceapi

import (
	"cmp"
	"encoding/json"
	"maps"
	"math/rand/v2"
	"path"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/orchestrator"
)

// This file gives a one-off command the mounts and ports that its service does not have. They become a part of the command's
// spec before roles and policies are checked.

// addRunExtras adds the mounts, the ports and the node of the options to a copy of a service's spec.
func addRunExtras(spec *swarm.ServiceSpec, o api.RunOptions) error {
	labels := map[string]string{}
	maps.Copy(labels, spec.Labels)
	spec.Labels = labels
	if o.NodeID != "" {
		placement := api.Clone(cmp.Or(spec.TaskTemplate.Placement, &swarm.Placement{}))
		placement.Constraints = append(slices.Clip(placement.Constraints), "node.id=="+o.NodeID)
		spec.TaskTemplate.Placement = placement
	}
	publishRunPorts(spec, o)
	if len(o.Mounts) == 0 {
		return nil
	}
	isReplaced := func(target string) bool {
		return slices.ContainsFunc(o.Mounts, func(m mount.Mount) bool { return path.Clean(m.Target) == path.Clean(target) })
	}
	box := spec.TaskTemplate.ContainerSpec
	box.Mounts = slices.DeleteFunc(slices.Clone(box.Mounts), func(m mount.Mount) bool { return isReplaced(m.Target) })
	box.Mounts = append(box.Mounts, o.Mounts...)
	for _, m := range o.Mounts {
		if m.Type == mount.TypeBind { // The path must not become data of the stack.
			labels[api.NoHomeLabel] = strings.TrimPrefix(labels[api.NoHomeLabel]+","+m.Target, ",")
		}
	}
	return removeProjectMounts(spec, isReplaced)
}

// removeProjectMounts removes some mounts of project files from a spec, with the secrets that only they need.
func removeProjectMounts(spec *swarm.ServiceSpec, isReplaced func(target string) bool) error {
	labels, box := spec.Labels, spec.TaskTemplate.ContainerSpec
	files := slices.DeleteFunc(api.ProjectMounts(labels), func(m api.ProjectMount) bool { return isReplaced(m.Target) })
	for _, m := range api.ProjectMounts(labels) {
		if !slices.ContainsFunc(files, func(kept api.ProjectMount) bool { return kept.Source == m.Source }) {
			parts := api.ProjectParts(box, m)
			box.Secrets = slices.DeleteFunc(slices.Clone(box.Secrets), func(r *swarm.SecretReference) bool { return slices.Contains(parts, r) })
		}
	}
	if len(files) == 0 {
		delete(labels, api.ProjectFilesLabel)
		return nil
	}
	value, err := json.Marshal(files)
	labels[api.ProjectFilesLabel] = string(value)
	return err
}

// These are the ports above Linux's range for outgoing connections, which few programs use.
const (
	firstRunPort = 61000
	runPorts     = 65536 - firstRunPort
)

// withPortNumbers chooses the published numbers that the client has left open. The node forwards the ports of a command
// according to its spec, so it cannot choose them itself.
func withPortNumbers(ports []swarm.PortConfig) []swarm.PortConfig {
	ports = slices.Clone(ports)
	start := rand.IntN(runPorts)
	for i := range ports {
		ports[i].PublishedPort = cmp.Or(ports[i].PublishedPort, uint32(firstRunPort+(start+i)%runPorts))
	}
	return ports
}

// publishRunPorts replaces the ports of a spec if the options have any. It modifies the spec's labels.
func publishRunPorts(spec *swarm.ServiceSpec, o api.RunOptions) {
	if len(o.Ports) == 0 {
		return
	}
	spec.EndpointSpec = &swarm.EndpointSpec{Mode: swarm.ResolutionModeVIP}
	for _, p := range o.Ports {
		p.Protocol, p.PublishMode = cmp.Or(p.Protocol, swarm.PortConfigProtocolTCP), swarm.PortConfigPublishModeHost
		spec.EndpointSpec.Ports = append(spec.EndpointSpec.Ports, p)
	}
	delete(spec.Labels, api.HostIPLabel)
	for _, ip := range o.HostIPs {
		spec.Labels[api.HostIPLabel] = strings.TrimPrefix(spec.Labels[api.HostIPLabel]+","+ip.String(), ",")
	}
}

// checkRunExtras returns an error if the command of a service cannot have the mounts or ports of the options.
func checkRunExtras(v *store.View, s *api.Service, spec *swarm.ServiceSpec, o api.RunOptions) error {
	if _, isNode := v.Nodes.Get(o.NodeID); o.NodeID != "" && !isNode {
		return control.NotFound(api.KindNode, o.NodeID)
	}
	if stack := orchestrator.StackOf(v, s.Spec.Labels); len(o.Mounts)+len(o.Ports) > 0 && v.Stack(stack).IsPreview() {
		return control.Invalid("stack %s is a preview environment, whose commands get no mounts or ports of their own: "+
			"use 'shoal cp' or 'shoal port-forward'", stack)
	}
	if len(o.Ports) > 0 {
		if err := checkRunPorts(v, spec); err != nil {
			return err
		}
	}
	if len(o.Mounts) > 0 {
		return checkRunVolumes(v, s, spec, o)
	}
	return nil
}

func checkRunPorts(v *store.View, spec *swarm.ServiceSpec) error {
	if err := cmp.Or(validateEndpoint(spec.EndpointSpec), checkHostPorts(v, spec), validateSidecar(spec)); err != nil {
		return err
	}
	for _, p := range spec.EndpointSpec.Ports {
		if other, ok := v.Services.One(store.ByPort, store.PortKey(string(p.Protocol), p.PublishedPort)); ok {
			return control.Invalid("%s is already published on every node by service %s: publish another port", portName(p), other.Spec.Name)
		}
		if !api.IsWebPort(string(p.Protocol), p.PublishedPort) {
			continue
		}
		for other := range v.Services.All() {
			if api.RoutesHTTP(other.Spec.Labels) {
				return control.Invalid("%s is used by the built-in reverse proxy: publish another port", portName(p))
			}
		}
	}
	return nil
}

// checkRunVolumes refuses a command that would make a volume move, or write to a volume that must have fenced writers.
func checkRunVolumes(v *store.View, s *api.Service, spec *swarm.ServiceSpec, o api.RunOptions) error {
	for _, m := range o.Mounts {
		if _, isReserved := api.CutProjectFilesName(m.Source); isReserved && m.Type == mount.TypeVolume {
			return control.Invalid("volume %s: this name is reserved for written project files: mount their path in the Compose file", m.Source)
		}
	}
	nodeID := o.NodeID
	written := api.WrittenVolumes(s.ID, &s.Spec, 1)
	for _, m := range api.DataMounts(s, spec, 1) {
		vol, ok := v.Volumes.One(store.ByName, m.Name)
		if !ok || vol.Home == "" || !m.RunsOnHomeNode() {
			continue
		}
		nodeID = cmp.Or(nodeID, vol.Home)
		if vol.Home != nodeID {
			return control.Invalid("volume %s is on node %s, but another mount of the command is on node %s: "+
				"redirect the command's input or output instead", vol.Name, control.NodeName(v, vol.Home), control.NodeName(v, nodeID))
		}
		if vol.Settings().HA && !m.ReadOnly && !slices.Contains(written, m.Name) {
			return control.Invalid("volume %s has %s, and service %s does not write to it: mount it with :ro", vol.Name, api.HALabel, s.Spec.Name)
		}
		isExtra := slices.ContainsFunc(o.Mounts, func(extra mount.Mount) bool { return extra.Target == m.Target })
		if isExtra && vol.Settings().HA && !m.ReadOnly && !api.NeedsLease(spec) {
			return control.Invalid("volume %s has %s, but this mount would not be fenced: use its name from the Compose file", vol.Name, api.HALabel)
		}
	}
	return nil
}

// joinVolumes makes a service a user of the volumes that its command mounts, so that the command runs with their data. The
// leader removes the service again when the command has exited.
func joinVolumes(tx *store.Tx, s *api.Service, mounts []mount.Mount) error {
	for _, m := range mounts {
		vol, ok := tx.Volumes.One(store.ByName, m.Source)
		if !ok || m.Type != mount.TypeVolume || slices.Contains(vol.Services, s.ID) {
			continue
		}
		vol = api.Clone(vol)
		vol.Services = append(slices.Clip(vol.Services), s.ID)
		if err := tx.Put(vol); err != nil {
			return err
		}
	}
	return nil
}

// extraRunFacts describes the mounts and ports of a command for the audit log.
func extraRunFacts(o api.RunOptions) (facts []string) {
	for _, m := range o.Mounts {
		facts = append(facts, "mount "+m.Source+":"+m.Target)
	}
	for _, p := range o.Ports {
		facts = append(facts, portName(p))
	}
	if o.Detach {
		facts = append(facts, "detached")
	}
	return facts
}
