package orchestrator

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
)

// pin holds the constraints that volumes with a home node put on the tasks in a slot. Package volumes decides
// where the volumes are. The orchestrator only follows, except that it chooses the home node of a volume that
// has no data yet.
type pin struct {
	volumes []*api.Volume
	name    string // the name of the volume that determines the node
	nodeID  string // the node on which tasks must run; empty for any node
	// nodeIDs lists the node of each volume whose data has been located. These nodes apply to tasks that are
	// already assigned, even while new tasks have to wait. On any other node, a task would use data that is
	// no longer the volume's.
	nodeIDs []string
	// wait is set if no task may be assigned to a node. why gives the reason if the wait may take more than a moment.
	wait bool
	why  string
	// hold is set if tasks may be prepared but must not start. If prepare is also set, the tasks on the old
	// home node keep running.
	hold, prepare bool
	// oneWriter has the names of the volumes that only one task may write at a time; see onewriter.go.
	oneWriter []string
	// ofSidecars is the number of volumes at the end of the list that only sidecars mount.
	ofSidecars int
	// group and groupConstraints are set if the task's node becomes the first home node of a group; see followGroup.
	group            []*api.Volume
	groupConstraints []scheduler.Constraint
	// logs has the host paths with logs whose home node the tasks prefer; see logpaths.go.
	logs []*api.Volume
}

// awaitsRestore is the reason why the tasks of a service with api.Service.AwaitsRestore wait.
const awaitsRestore = "the service starts when its data and its dependencies have been restored"

// pinOf returns the constraints that the volumes of a service revision and of its sidecars put on the tasks in a slot.
func pinOf(v *store.View, s *api.Service, spec *swarm.ServiceSpec, slot int) pin {
	p := ownPin(v, s, spec, slot)
	if !isSidecar(spec) {
		p.addSidecarVolumes(v, s, slot)
		p.followGroup(v, s)
	}
	if s != nil && s.AwaitsRestore {
		p.wait, p.why, p.nodeID = true, awaitsRestore, ""
	}
	return p
}

// ownPin returns the constraints that the volumes of a service revision put on the tasks in a slot.
func ownPin(v *store.View, s *api.Service, spec *swarm.ServiceSpec, slot int) (p pin) {
	if s == nil || !HasData(v) && !RequestsHomes(s) {
		return p
	}
	for _, m := range hostPathsLast(v, api.DataMounts(s, spec, slot)) {
		vol, stored := v.Volumes.One(store.ByName, m.Name)
		switch {
		case !m.RunsOnHomeNode(), vol.IsPerNodeFor(s):
		case !stored:
			p.wait = p.wait || RequestsHome(v, s, m)
		case !slices.Contains(vol.Services, s.ID):
			p.wait = true
		case vol.State == api.VolumeShared || p.has(vol.Name):
		case vol.Type == api.DataHostPath:
			p.addHostPath(v, s, m, vol, slot)
		default:
			p.add(v, vol)
		}
		if p.has(m.Name) && writesAlone(s, m, vol) {
			p.oneWriter = append(p.oneWriter, vol.Name)
		}
	}
	if why := CanaryConflict(v, s); why != "" {
		p.wait, p.why = true, why
	}
	if p.wait {
		p.nodeID = ""
	}
	return p
}

func (p *pin) add(v *store.View, vol *api.Volume) {
	p.volumes = append(p.volumes, vol)
	nodeID, op := vol.Home, vol.Operation
	waitFor := func(format string, args ...any) {
		p.wait, p.why = true, fmt.Sprintf("volume "+vol.Name+" "+format, args...)
	}
	switch {
	case vol.State == api.VolumeRemoving:
		waitFor("is being removed")
	case vol.Awaited && op == nil:
		waitFor("has yet to be restored from its backup; \"shoal volume ls\" shows the options")
	case vol.Awaited && op.Phase == api.PhaseCopying:
		waitFor("is being restored")
	case len(vol.Conflict) > 0 && (op == nil || op.Phase == api.PhaseCopying):
		waitFor("needs a decision: %s", cmp.Or(vol.Problem, "its data has diverged"))
		p.hold = true
	case vol.Lost == api.VolumeHidden && (op == nil || op.Phase == api.PhaseCopying):
		// The new disk mount also propagates into running containers, which would write to the old disk from then on.
		waitFor("needs a decision: %s; \"shoal volume ls\" shows the options", vol.Lost)
		p.hold = true
	case vol.State == api.VolumeLocating && vol.Problem != "":
		waitFor("has no home: %s", vol.Problem)
	case vol.State == api.VolumeLocating, awaitsVerification(v, vol):
		p.wait = true
	case op == nil || op.Kind == api.OperationBackup:
	case op.Phase == api.PhaseArriving && vol.Problem != "":
		waitFor("has not arrived: %s", vol.Problem)
		p.hold = true
	case op.Phase != api.PhaseCopying:
		nodeID, p.hold = op.To, true
		p.prepare = op.Phase == api.PhasePreparing
	case nodeID == "":
		waitFor("is being restored")
	}
	p.awaitFormerHome(v, vol)
	if nodeID != "" && vol.State == api.VolumeReady {
		p.nodeIDs = append(p.nodeIDs, nodeID)
	}
	switch {
	case nodeID == "" || nodeID == p.nodeID:
	case p.nodeID == "":
		p.name, p.nodeID = vol.Name, nodeID
	case vol.Type == api.DataHostPath:
		waitFor("is the host path %s on node %s, but volume %s is on node %s: bring them together with \"shoal volume move\" or "+
			"\"shoal volume update --home\", or list one mount in the label %s",
			vol.HostPath, nodeName(v, nodeID), p.name, nodeName(v, p.nodeID), api.NoHomeLabel)
	default:
		waitFor("is on node %s, and volume %s on node %s: \"shoal volume move %s %[3]s\" brings them together",
			nodeName(v, nodeID), p.name, nodeName(v, p.nodeID), vol.Name)
	}
}

// awaitsVerification reports whether the home node of an unverified volume is up again but has not reported
// its data yet.
func awaitsVerification(v *store.View, vol *api.Volume) bool {
	if op := vol.Operation; !vol.Unverified || op != nil && op.Phase != api.PhaseCopying {
		return false
	}
	n, ok := v.Nodes.Get(vol.Home)
	return ok && n.Status.State == swarm.NodeStateReady
}

// restrict adds the volume constraints to the scheduling request of a task.
func (p pin) restrict(v *store.View, q scheduler.Request) scheduler.Request {
	if len(p.volumes) > 0 {
		q.Volume = &scheduler.Volume{Name: p.name, NodeID: p.nodeID, Node: nodeName(v, p.nodeID)}
		q.Constraints = append(slices.Clip(q.Constraints), p.groupConstraints...)
	}
	return q
}

// taskVolumes returns the information about a task's volumes that the task's node needs.
func (p pin) taskVolumes() (out []api.TaskVolume) {
	for _, vol := range p.volumes[:len(p.volumes)-p.ofSidecars] {
		if vol.Type == api.DataHostPath {
			continue
		}
		t := api.TaskVolume{Name: vol.Name, Expected: vol.Created}
		if op := vol.Operation; op != nil && op.Phase != api.PhaseCopying {
			t.Expected, t.Arriving, t.Notice = false, true, op.Notice
		} else {
			t.Data, t.Identified = vol.Data, vol.Identified
			if vol.Fresh {
				t.Notice = vol.Notice
			}
		}
		out = append(out, t)
	}
	return out
}

// pin returns the constraints that a task's volumes put on the task.
func (p *serviceView) pin(t *task) pin {
	if p.pins == nil {
		return pin{}
	}
	return p.pins(&p.revision(t).Spec, t.Slot)
}

// withData reports whether a task's volumes allow the task to stay on its node. A running job may continue
// while a move is being prepared. The move waits for the job before it stops tasks.
func (p *serviceView) withData(t *task) bool {
	pin := p.pin(t)
	if pin.prepare && t.RunsOnce() && t.DesiredState == swarm.TaskStateRunning {
		return true
	}
	away := slices.ContainsFunc(pin.nodeIDs, func(id string) bool { return id != t.NodeID }) && !pin.awayFromFiles(t.Task)
	away = away || pin.leftHostPath(t.Task) || pin.restoresOtherHostname(p.service, t.Task) || pin.mountsAbandonedFiles(t.Task)
	return !away && (!pin.hold || t.DesiredState != swarm.TaskStateRunning) && !pin.preparedInVain(t.Task)
}

// preparedInVain reports whether a task was prepared for a volume operation that has since failed. The task
// must be replaced, because its node has not checked that the volume exists, and the task would report on
// data that it does not have.
func (p pin) preparedInVain(t *api.Task) bool {
	return t.DesiredState == swarm.TaskStateReady && slices.ContainsFunc(p.volumes, func(vol *api.Volume) bool {
		failed := vol.Outcome != nil && vol.Outcome.Failed && (vol.Operation == nil || vol.Operation.Phase == api.PhaseCopying)
		return failed && slices.ContainsFunc(t.Volumes, func(v api.TaskVolume) bool { return v.Name == vol.Name && v.Arriving })
	})
}

// mayOutlast reports whether a task that must leave its node may keep running until its replacement runs. If
// the task's volume is moving away, the task may only keep running while the replacement is being prepared.
func (p *serviceView) mayOutlast(t *task) bool { return p.withData(t) || p.pin(t).prepare }

// awaitsEvacuation reports whether a task on a drained node keeps running because package volumes is about to move its
// highly available volume. The move stops the task when nearly all data is on the new home node.
func (p *serviceView) awaitsEvacuation(t *task) bool {
	if n := p.node(t.NodeID); n == nil || n.Spec.Availability != swarm.NodeAvailabilityDrain {
		return false
	}
	return slices.ContainsFunc(p.pin(t).volumes, func(vol *api.Volume) bool {
		return api.IsHA(vol.Labels) && vol.Created && vol.Home == t.NodeID && vol.Stranded == ""
	})
}

// heldByVolumes reports whether a task must not start yet because of its volumes. If such a task has no node
// yet, its desired state is reset from running to ready.
func (p *draft) heldByVolumes(t *task) bool {
	pin := p.pin(t)
	held := pin.hold || pin.wait && t.NodeID != ""
	if held && t.NodeID == "" && t.DesiredState == swarm.TaskStateRunning {
		t.holdBack()
		t.edit().StartBy = nil
	}
	return held
}

// volumeRepaired reports whether one of a task's volumes got its data back, or has failed over, after the previous
// task in the slot failed.
func (p *serviceView) volumeRepaired(t *task) bool {
	if t.CreatedAt.IsZero() { // this plan creates the task
		return false
	}
	isSinceFailure := func(at time.Time) bool { return at.After(t.CreatedAt) && at.Sub(p.now) <= clockSkew }
	return slices.ContainsFunc(p.pin(t).volumes, func(vol *api.Volume) bool {
		return isSinceFailure(vol.RepairedAt) || isSinceFailure(vol.FailedOverAt)
	})
}

// hasSlotVolumes reports whether each slot of the service has its own volume that can have a home node.
func hasSlotVolumes(s *api.Service) bool {
	mounts := api.WithNoHome(api.VolumeMounts(s.ID, &s.Spec, 1), s.Spec.Labels)
	return slices.ContainsFunc(mounts, func(m api.VolumeMount) bool { return m.PerSlot && m.RunsOnHomeNode() })
}

// errVolumeWait is returned for a task that cannot be scheduled for a moment because of its volume. The wait
// is too short to show as a reason.
var errVolumeWait = errors.New("its volume is being located")

// refusal returns the reason why no task may be assigned to a node, or nil if tasks may be assigned.
func (p pin) refusal() error {
	switch {
	case p.why != "":
		return api.WithReason(errors.New(p.why), api.Reason{Code: api.ReasonUnschedulable, Volume: true})
	case p.wait:
		return errVolumeWait
	}
	return nil
}

// placeWithData chooses the node for a task with volumes. Volumes without a home node get this node as their
// home, in the same write as the task. Other tasks that mount one of these volumes wait until that write is
// stored.
func (pl *placer) placeWithData(t *task, pin pin) (nodeID string, generic []swarm.GenericResource, err error) {
	v, chosen := pl.term.leases.view, pl.term.homesChosen
	if err := pin.refusal(); err != nil {
		return "", nil, err
	}
	if pin.awaitsChoice(chosen) {
		pl.term.dirty[t.ServiceID] = true
		return "", nil, errVolumeWait
	}
	return pl.term.nodes.PlaceWithVolume(pin.restrict(v, pl.pass.Request()), t.Task)
}

// claim records the volumes of a task that has just been assigned to a node.
func (pl *placer) claim(t *task, pin pin) {
	t.edit().Volumes = pin.taskVolumes()
	for _, vol := range slices.Concat(pin.volumes, pin.logs) {
		if vol.Home == "" && vol.Operation == nil {
			homed := api.Clone(vol)
			homed.Home, pl.term.homesChosen[vol.ID] = t.NodeID, true
			t.homes = append(t.homes, homed)
		}
	}
}

// volumesOf returns the volumes that the planned changes to a slot depend on. The changes must not be stored
// if one of these volumes has changed, or a task might start during the final transfer of its data.
func (p *draft) volumesOf(s *slot) (out []*api.Volume) {
	for _, t := range s.tasks {
		if !t.gone && t.Task != t.before && scheduler.Wanted(t.Task) {
			out = append(out, p.pin(t).volumes...)
		}
	}
	return out
}

// applyVolume marks the services of a changed volume, with all their slots, to be planned again.
func (t *leaderState) applyVolume(v *store.View, d store.Dirty) {
	old, _ := d.Old.(*api.Volume)
	now, _ := v.Volumes.Get(d.ID)
	t.applyFiles(v, cmp.Or(now, old, &api.Volume{}))
	t.free(now == nil) // a service may be waiting for the volume without being listed in the volume's record
	for _, id := range slices.Concat(cmp.Or(old, &api.Volume{}).Services, cmp.Or(now, &api.Volume{}).Services) {
		t.dirty[id] = true
		delete(t.slots, id)
	}
}

// RefusalAt returns a function that says why a node would not accept one more task of a service, ignoring the
// service's volumes. The function returns "" if the node would accept the task.
func RefusalAt(v *store.View, s *api.Service) func(nodeID string) string {
	return refusalAt(v, s, func(q scheduler.Request) scheduler.Request { return q })
}

// RefusalAtHome is like RefusalAt for a node that has the service's data, which overrides anti-affinity.
func RefusalAtHome(v *store.View, s *api.Service) func(nodeID string) string {
	return refusalAt(v, s, scheduler.Request.WithoutApart)
}

func refusalAt(v *store.View, s *api.Service, adjust func(scheduler.Request) scheduler.Request) func(nodeID string) string {
	nodes := nodesOf(v)
	s = v.MainOf(s) // A sidecar moves with its whole group.
	r, _ := v.Revisions.Get(s.Revision)
	q, err := request(v, cmp.Or(r, &api.Revision{ServiceID: s.ID, Spec: s.Spec}))
	return func(nodeID string) string {
		if err != nil {
			return err.Error()
		}
		return nodes.RefusalAt(adjust(q), nodeID)
	}
}
