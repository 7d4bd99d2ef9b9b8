package services

import (
	"slices"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/engine"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/service/health"
	"github.com/shoal-cluster/shoal/service/records/releases"
)

// The checker "serving" requires that a serving task is stopped only because a user asked, because its replacement
// serves, because its replacement is prepared in a stop-first update, or because a deployment replaces it together with a
// dependency. The stop signal can come long after the leader's decision, so the stop is allowed if one of these was true
// at either moment.

// maxReplacementFailures is how often the replacement of a task that must leave its node may fail before the task is stopped anyway.
const maxReplacementFailures = 3

// sidecarFailsWithin is the shortest time in which a sidecar of a replacement can fail that often.
const sidecarFailsWithin = 3 * time.Second

// checkStop checks that a container may get its stop signal. An engine that shuts down signals all containers without shoal.
func (a *area) checkStop(r *play.Run, t *task, c engine.Container) {
	if !c.Serving || c.Health == container.Unhealthy || t.RunsOnce() || !t.wasRunning || t.host.EngineIsDown() {
		return
	}
	if t.Sidecar != nil {
		return // A sidecar also stops with its owner. The area "sidecars" checks that.
	}
	r.Reach("checked: a serving task was stopped")
	if !t.stopAllowed && !a.mayStop(r, t) {
		r.Violationf("serving", "%s on %s was stopped while it served, although nobody asked for that and nothing can take over; "+
			"the other tasks of its slot are %v", t, t.host.Name, a.others(t))
	}
	a.checkConnectionDraining(r, t, c)
}

func (a *area) mayStop(r *play.Run, t *task) bool {
	s, exists := a.state.Services.Get(t.ServiceID)
	n, isMember := a.state.Nodes.Get(t.NodeID)
	switch {
	case !exists || s.Settings().Stopped || play.IsJob(s) || !isMember || n.HasLeft():
		return true
	case stopWasDeclared(r, t) || a.scaledDown(s, t) || a.volumeNeedsStop(t) || leaseMayHaveEnded(r, t):
		return true
	case t.WaitsForSidecar() || a.movesForSidecar(s, t) || a.stopsBeforeDependency(s, t):
		return true
	case len(t.MissingPorts()) > 0: // It listens, but not on the port that its clients use.
		return true
	}
	drained := n.Spec.Availability == swarm.NodeAvailabilityDrain
	if s.Spec.Mode.Global != nil && (drained || !play.MeetsConstraints(n, &s.Spec)) {
		return true
	}
	mustLeave := drained || !play.MeetsConstraints(n, t.spec)
	return slices.ContainsFunc(a.others(t), func(next *task) bool {
		if _, stored := a.state.Tasks.Get(next.ID); !stored || !isWanted(next.Task) {
			return false
		}
		return a.hasTakenOver(next, t) || a.waitsFor(s, next, t, mustLeave) || a.failureIsTolerated(s, next, t) || mustLeave && cannotRun(next)
	})
}

// stopWasDeclared reports whether another area has done something that stops a task.
func stopWasDeclared(r *play.Run, t *task) bool {
	// A node that is cut off gets the decision late, but the decision itself follows the request at once.
	since := ago(time.Second)
	return r.Facts.HeldSince(since, play.Fact{Kind: play.StopAsked, Service: t.spec.Name, Host: t.host.Name}) ||
		r.Facts.HeldSince(t.started, play.Fact{Kind: play.StateReplaced}) || isRetired(r, t.host)
}

// scaledDown reports whether a replicated service has enough slots without that of a task.
func (a *area) scaledDown(s *api.Service, t *task) bool {
	slots := map[int]bool{}
	for o := range a.state.Tasks.By(store.ByService, s.ID) {
		if isWanted(o) && o.OneOff == nil && o.Slot != t.Slot {
			slots[o.Slot] = true
		}
	}
	return s.Spec.Mode.Replicated != nil && len(slots) >= api.Replicas(s.Spec.Mode)
}

// volumeNeedsStop reports whether one of a task's volumes is being moved, replaced or removed, or has lost its data.
func (a *area) volumeNeedsStop(t *task) bool {
	return slices.ContainsFunc(t.PinnedData(), func(mounted api.TaskVolume) bool {
		v, exists := a.state.Volumes.One(store.ByName, mounted.Name)
		if !exists {
			return false
		}
		inOperation := v.Operation != nil && v.Operation.Kind != api.OperationBackup
		return inOperation || v.Home != t.NodeID || len(v.Conflict) > 0 || v.Lost != "" || v.State == api.VolumeRemoving
	})
}

// movesForSidecar reports whether the volume of a sidecar needs the stop of its owner's task: because the volume moves, or
// because it has one writer and the next group is prepared.
func (a *area) movesForSidecar(s *api.Service, t *task) bool {
	prepared := func(next *task) bool { return isWanted(next.Task) && next.host != nil }
	for _, sidecar := range a.state.SidecarsOf(s) {
		for o := range a.state.Tasks.By(store.ByService, sidecar.ID) {
			hasVolume := len(o.PinnedData()) > 0 && o.NodeID == t.NodeID
			if hasVolume && (a.volumeNeedsStop(&task{Task: o}) || slices.ContainsFunc(a.others(t), prepared)) {
				return true
			}
		}
	}
	return false
}

// stopsBeforeDependency reports whether the only task of a service has made way for a standby task while a dependency of the
// service is being replaced.
func (a *area) stopsBeforeDependency(s *api.Service, t *task) bool {
	isStandby := func(next *task) bool { return isWanted(next.Task) && next.Revision == t.Revision && next.Passed }
	if api.Replicas(s.Spec.Mode) > 1 || !slices.ContainsFunc(a.others(t), isStandby) {
		return false
	}
	needed := releases.Needs(releases.Dependencies(a.state, s.Spec.Labels[api.StackLabel]), s.Spec.Name)
	return len(a.tasksWhere(func(o *task) bool {
		return slices.Contains(needed, o.spec.Name) && isWanted(o.Task) && o.Status.State != swarm.TaskStateRunning && !o.RunsOnce()
	})) > 0
}

// leaseMayHaveEnded reports whether a fault can have kept the node of a fenced task from renewing the lease.
func leaseMayHaveEnded(r *play.Run, t *task) bool {
	return api.NeedsLease(t.spec) && disturbedSince(r, ago(2*api.LeaseTermsOf(t.spec).Free))
}

// hasTakenOver reports whether the leader knows that another task runs, and that task's container has really become ready.
func (a *area) hasTakenOver(next, old *task) bool {
	switch {
	case next.Status.State == swarm.TaskStateComplete:
		return !next.exited.IsZero() && next.exitCode == 0
	case next.Status.State != swarm.TaskStateRunning || next.started.IsZero():
		return false
	case !next.served.IsZero():
		return true
	case next.hasHealthCheck:
		return next.app.Kind == engine.Job // A job passes its health check without listening.
	}
	// A new task has to listen only if all earlier tasks did, and their nodes checked that.
	deaf := a.tasksWhere(func(o *task) bool { return o.ServiceID == old.ServiceID && o != next && o.ranDeaf })
	return !play.PortsAreChecked(next.spec) || !play.PortsAreChecked(old.spec) || len(deaf) > 0
}

// waitsFor reports whether another task has its container, and must not start before the old task has stopped.
func (a *area) waitsFor(s *api.Service, next, old *task, mustLeave bool) bool {
	if next.host == nil || api.Terminal(next.Status.State) {
		return false
	}
	isUpdate := next.Revision != old.Revision
	runsAlone := s.Spec.Labels[api.DefaultOrderLabel] != "" && old.Listening != nil && old.Listening.NoPorts
	if runsAlone || api.HasExclusiveLabel(next.spec) || api.HasExclusiveLabel(old.spec) || len(next.PinnedData()) > 0 && next.NodeID == old.NodeID {
		return isUpdate || mustLeave || old.Leave
	}
	noRoomForBoth := next.NodeID == old.NodeID && needsRoom(next.spec)
	return isUpdate && (updateConfig(s).Order != swarm.UpdateOrderStartFirst || noRoomForBoth)
}

// failureIsTolerated reports whether an update has started a new task in the slot, and was told to go on if that task fails.
func (a *area) failureIsTolerated(s *api.Service, next, old *task) bool {
	config := updateConfig(s)
	tolerant := config.FailureAction == swarm.UpdateFailureActionContinue || config.MaxFailureRatio > 0
	hasStarted := func(o *task) bool { return o.Revision == next.Revision && !o.started.IsZero() }
	return tolerant && next.Revision != old.Revision && slices.ContainsFunc(a.others(old), hasStarted)
}

// cannotRun reports whether no node accepts a task, or its attempts keep failing.
func cannotRun(t *task) bool {
	unschedulable := t.NodeID == "" && t.Status.Err != "" && t.StatusReason().Code != api.ReasonBackoff
	return unschedulable || t.WaitsForSidecar() && time.Since(t.CreatedAt) > sidecarFailsWithin ||
		t.Failures >= maxReplacementFailures || api.Terminal(t.Status.State) && limitsRestarts(t.spec)
}

// updateConfig returns the settings of the update or rollback that a service is in.
func updateConfig(s *api.Service) swarm.UpdateConfig {
	config := s.Spec.UpdateConfig
	if health.StoredUpdate(s).Rollback() {
		config = s.Spec.RollbackConfig
	}
	if config == nil {
		return swarm.UpdateConfig{}
	}
	return *config
}

// needsRoom reports whether a node can be too full for a task of a spec.
func needsRoom(spec *swarm.ServiceSpec) bool {
	template := spec.TaskTemplate
	inHostMode := func(p swarm.PortConfig) bool { return p.PublishMode == swarm.PortConfigPublishModeHost }
	reserved := template.Resources != nil && template.Resources.Reservations != nil &&
		(template.Resources.Reservations.NanoCPUs > 0 || template.Resources.Reservations.MemoryBytes > 0)
	return reserved || template.Placement != nil && template.Placement.MaxReplicas > 0 ||
		spec.EndpointSpec != nil && slices.ContainsFunc(spec.EndpointSpec.Ports, inHostMode)
}

// limitsRestarts reports whether the restart policy of a spec can leave a slot without a task.
func limitsRestarts(spec *swarm.ServiceSpec) bool {
	policy := spec.TaskTemplate.RestartPolicy
	if policy == nil {
		return false
	}
	return policy.Condition != "" && policy.Condition != swarm.RestartPolicyConditionAny || policy.MaxAttempts != nil && *policy.MaxAttempts > 0
}
