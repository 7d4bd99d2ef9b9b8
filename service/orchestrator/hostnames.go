package orchestrator

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"path"
	"slices"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/rules/writers"
)

// Programs such as RabbitMQ store their data under their hostname, and the engine gives each container a new hostname. So
// a task with data gets the hostname of the tasks before it. Package volumes records the hostnames with the data, which
// outlives tasks and services.

// hostnameLength is the length of the engine's default hostname, which is the start of the container's ID.
const hostnameLength = 12

// mayGetHostname reports whether shoal may choose the hostname for the containers of a spec.
func mayGetHostname(spec *swarm.ServiceSpec) bool {
	c := spec.TaskTemplate.ContainerSpec
	if c == nil || c.Hostname != "" {
		return false
	}
	settings, _ := api.ReadSettings(spec.Labels) // The labels were validated when the service was stored.
	isHostNetwork := func(n *api.Network) bool { return n.ID == api.HostNetwork }
	sharesHostname := settings.Shares.Network || slices.Contains(settings.HostNamespaces, "uts") ||
		slices.ContainsFunc(api.PredefinedOf(&spec.TaskTemplate), isHostNetwork)
	// A program that uses the engine's API finds its own container by its hostname.
	isEngineSocket := func(m mount.Mount) bool {
		return path.Base(m.Source) == "docker.sock" || path.Base(m.Target) == "docker.sock"
	}
	return !sharesHostname && !slices.ContainsFunc(c.Mounts, isEngineSocket)
}

// LastHostname returns the hostname of the running task among the tasks of one slot, or else that of the newest task that
// has exited. It returns "" if there is no such hostname for later tasks to keep.
func LastHostname(v *store.View, tasks []*api.Task) (hostname string, isRunning bool) {
	rank := func(t *api.Task) int {
		switch {
		case api.Terminal(t.Status.State):
			return 0
		case t.DesiredState != swarm.TaskStateRunning:
			return 1
		}
		return 2
	}
	var last *api.Task
	for _, t := range tasks {
		c := t.Status.ContainerStatus
		if t.OneOff != nil || c == nil || len(c.ContainerID) < hostnameLength || api.Before(t.Status.State, swarm.TaskStateStarting) {
			continue
		}
		if last == nil || cmp.Or(cmp.Compare(rank(t), rank(last)), t.CreatedAt.Compare(last.CreatedAt), cmp.Compare(t.ID, last.ID)) > 0 {
			last = t
		}
	}
	if last == nil {
		return "", false
	}
	if r, ok := v.Revisions.Get(last.Revision); !ok || !mayGetHostname(&r.Spec) {
		return "", false
	}
	return cmp.Or(last.Data().Hostname, last.Status.ContainerStatus.ContainerID[:hostnameLength]), !api.Terminal(last.Status.State)
}

// stableHostname returns the hostname for a task that has just been assigned to a node, or "" if it gets none.
func (p *placementView) stableHostname(v *store.View, t *task, pin pin) string {
	spec := &p.revision(t).Spec
	data := dataWithHostname(p.service, spec, t.Slot, pin)
	if len(data) == 0 || t.OneOff != nil || !mayGetHostname(spec) || runsConcurrently(p.service) {
		return ""
	}
	restored := pin.restoredHostnames()
	if hostname := cmp.Or(ownHostname(restored, p.service, t.Slot), inheritedHostname(v, restored, p.service, t.Slot)); hostname != "" {
		return hostname
	}
	var earlier []*api.Task
	for _, o := range t.slot.tasks {
		earlier = append(earlier, o.Task)
	}
	last, isRunning := LastHostname(v, earlier)
	if isRunning {
		return last
	}
	var recorded []api.DataHostname
	for _, vol := range pin.volumes {
		recorded = append(recorded, vol.Hostnames...)
	}
	// The first hostname depends only on names, so it is the same in a new cluster to which the data is restored.
	digest := sha256.Sum256(fmt.Appendln(nil, spec.Name, t.Slot, t.Home, slices.Min(data)))
	first := fmt.Sprintf("%x", digest)[:hostnameLength]
	return cmp.Or(ownHostname(recorded, p.service, t.Slot), last, inheritedHostname(v, recorded, p.service, t.Slot), first)
}

// restoredHostnames returns the hostnames of the data that restores are about to put into a task's volumes.
func (p pin) restoredHostnames() (all []api.DataHostname) {
	for _, vol := range p.volumes {
		if vol.Operation != nil && vol.Operation.Phase != api.PhaseCopying {
			all = append(all, vol.Operation.Hostnames...)
		}
	}
	return all
}

// restoresOtherHostname reports whether a task would not find the data that is being restored. A task in restart backoff
// got its hostname before the restore began.
func (p pin) restoresOtherHostname(s *api.Service, t *api.Task) bool {
	restored := ownHostname(p.restoredHostnames(), s, t.Slot)
	return restored != "" && t.Data().Hostname != "" && t.Data().Hostname != restored
}

// dataWithHostname returns the names of the data for which a task keeps its hostname. A local volume without a
// home node does not count, because the next task may not find its data either.
func dataWithHostname(s *api.Service, spec *swarm.ServiceSpec, slot int, pin pin) (names []string) {
	for _, vol := range pin.volumes[len(pin.volumes)-pin.ofSidecars:] {
		names = append(names, vol.Name) // A sidecar in the task's network namespace has the task's hostname.
	}
	startsFirst := s.Spec.UpdateConfig != nil && s.Spec.UpdateConfig.Order == swarm.UpdateOrderStartFirst
	for _, m := range api.DataMounts(s, spec, slot) {
		// The leader learns only later that project files were written.
		mayBeData := m.Driver && !m.Local || m.Type != api.DataVolume
		if !m.ReadOnly && (pin.has(m.Name) || mayBeData && !startsFirst) {
			names = append(names, m.Name)
		}
	}
	return names
}

// ownHostname returns the recorded hostname of a slot, or "".
func ownHostname(recorded []api.DataHostname, s *api.Service, slot int) string {
	for _, h := range recorded {
		if h.Service == s.Spec.Name && h.Slot == slot {
			return h.Hostname
		}
	}
	return ""
}

// inheritedHostname returns the hostname that a slot had under an earlier name of its service, or "".
func inheritedHostname(v *store.View, recorded []api.DataHostname, s *api.Service, slot int) string {
	isPredecessor := func(h api.DataHostname) bool {
		if old, ok := v.Services.One(store.ByName, h.Service); ok && old.ID != s.ID {
			return old.Spec.Labels[api.ReplacedByLabel] == s.Spec.Name
		}
		return h.Image == writers.Repository(&s.Spec)
	}
	for _, h := range slices.Backward(recorded) {
		isInUse := slices.ContainsFunc(recorded, func(o api.DataHostname) bool {
			other, ok := v.Services.One(store.ByName, o.Service)
			return o.Hostname == h.Hostname && ok && other.ID != s.ID && other.Spec.Labels[api.ReplacedByLabel] == ""
		})
		// The only task of a service that was scaled down may have had any slot.
		if (h.Slot == slot || RunsOneTask(&s.Spec)) && isPredecessor(h) && !isInUse {
			return h.Hostname
		}
	}
	return ""
}
