package faults

import (
	"net/netip"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/engine"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// The checker "reboot" requires that a host that reboots without a quorum serves its tasks again, except those that must
// wait for the managers.

const (
	rebootChecker = "reboot"
	// saveTime is how long a node may need to save a state, and resumeTime how long it may need to serve after a boot.
	saveTime   = 3 * time.Second
	resumeTime = 30 * time.Second
	// calmTime is how long the checker requires a cluster to have been without faults.
	calmTime = 20 * time.Second
)

func drawOfflineReboot(d *play.Draft) (story.Args, bool) {
	return story.NewArgs("host", drawHost(d)), hasLinks(d)
}

// rebootWithoutQuorum cuts all other managers off, and then cuts the power of a host for a second.
func rebootWithoutQuorum(r *play.Run, args story.Args) {
	h, managers := r.Pick(args.Get("host")), managerHosts(r)
	lost := slices.DeleteFunc(slices.Clone(managers), func(m *world.Host) bool { return m == h })
	state := r.State()
	if h == nil || len(lost) == 0 || state == nil {
		return
	}
	calmSince := time.Now().Add(-calmTime)
	defer r.Facts.Begin(play.Fact{Kind: play.Fault})()
	others := r.HostsExcept(lost...)
	defer r.CutLinks(lost, others)()
	defer r.CutLinks(others, lost)()
	hostCount := len(r.Hosts())
	time.Sleep(saveTime)
	before := map[*world.Host][]engine.Container{}
	for _, other := range others {
		before[other] = other.Engine.Containers()
	}
	backends := backendsOf(h)
	powerOn := h.KeepOff()
	time.Sleep(time.Second)
	powerOn()
	time.Sleep(resumeTime)

	isManager := len(lost) < len(managers)
	isDisturbed := r.Facts.CountSince(calmSince, play.Fact{Kind: play.Fault}) > 1 ||
		r.Facts.HeldSince(calmSince, play.Fact{Kind: play.Retired}) || r.Facts.HeldSince(calmSince, play.Fact{Kind: play.StateReplaced})
	hasSameMembers := len(r.Hosts()) == hostCount && slices.Equal(managers, managerHosts(r))
	if isDisturbed || !hasSameMembers || isManager && state.Cluster().Spec.EncryptionConfig.AutoLockManagers {
		return
	}
	check := rebootCheck{r: r, host: h, state: state, backends: backends, hasSecrets: isManager || state.Cluster().OfflineSecrets()}
	for on, containers := range before {
		for _, c := range containers {
			check.container(on, c)
		}
	}
}

// rebootCheck has what was true before a host rebooted.
type rebootCheck struct {
	r          *play.Run
	host       *world.Host
	state      *store.View
	backends   []netip.Addr
	hasSecrets bool
}

// container checks a container that existed before the reboot, on the rebooted host or on a host that it reaches.
func (k rebootCheck) container(on *world.Host, was engine.Container) {
	t, ok := k.state.Tasks.Get(was.Labels[play.TaskLabel])
	if !ok || !was.Serving || t.DesiredState != swarm.TaskStateRunning || t.Status.State != swarm.TaskStateRunning {
		return
	}
	revision, ok := k.state.Revisions.Get(t.Revision)
	if !ok {
		return
	}
	if on == k.host {
		hasStarted := slices.ContainsFunc(on.Engine.Containers(), func(c engine.Container) bool {
			return c.ID == was.ID && c.Started.After(was.Started)
		})
		if k.mustWait(t, &revision.Spec) {
			k.r.Reach("checked: a task waits for the managers after a reboot")
			if hasStarted {
				k.r.Violationf(rebootChecker, "%s started on %s without the managers", was.Name, on.Name)
			}
			return
		}
		policy := revision.Spec.TaskTemplate.RestartPolicy
		hasLimit := policy != nil && policy.MaxAttempts != nil && *policy.MaxAttempts > 0
		if !hasStarted && (t.Sidecar != nil || hasLimit) {
			return // It may wait for another task of its group, or have no attempt left.
		}
		k.r.Reach("checked: a task runs after a reboot without a quorum")
		if !hasStarted {
			k.r.Violationf(rebootChecker, "%s did not start after %s had rebooted without a quorum", was.Name, on.Name)
		}
	}
	for _, at := range t.Networks {
		n, ok := k.state.Networks.Get(at.NetworkID)
		addr := at.Addr.Addr()
		if ok && !n.Encrypted() && slices.Contains(k.backends, addr) && !slices.Contains(backendsOf(k.host), addr) {
			k.r.Violationf(rebootChecker, "after its reboot, %s sends no connections to %s on %s", k.host.Name, was.Name, on.Name)
		}
	}
}

func (k rebootCheck) mustWait(t *api.Task, spec *swarm.ServiceSpec) bool {
	if p := spec.TaskTemplate.RestartPolicy; p != nil && p.Condition == swarm.RestartPolicyConditionNone {
		return true
	}
	if k.state.Stays(t) {
		return false
	}
	hasReplicas := slices.ContainsFunc(t.HomeVolumes(), func(mounted api.TaskVolume) bool {
		v, ok := k.state.Volumes.One(store.ByName, mounted.Name)
		return ok && len(v.Copies) > 0
	})
	needsSecrets := len(api.WithoutProjectParts(spec.TaskTemplate.ContainerSpec, spec.Labels).Secrets) > 0
	return t.RunsOnce() || api.NeedsLease(spec) || hasReplicas || needsSecrets && !k.hasSecrets
}

func backendsOf(h *world.Host) []netip.Addr { return world.BackendsOf(h.Mesh.Table()) }
