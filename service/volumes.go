package service

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/service/scheduler"
)

// pin is what the volumes with a home demand of the tasks in a slot. Package volumes decides that; the
// orchestrator only follows, and chooses the home of a volume that has no data yet.
type pin struct {
	volumes []*api.Volume
	name    string // of the volume that decides the node
	nodeID  string // where tasks have to be; "" for anywhere
	// nodeIDs has the node of each volume whose data was found. They count for tasks that have a node, also
	// while others wait: on any other one, these would use data that is not the volume's any more.
	nodeIDs []string
	// wait is set if no task may get a node, and why is the reason if that is more than a moment.
	wait bool
	why  string
	// hold is set if tasks may get ready, but must not run. With prepare, those on the old home go on.
	hold, prepare bool
	// oneWriter has the names of the volumes that only one task may write at a time; see onewriter.go.
	oneWriter []string
}

// pinOf returns what the volumes of a revision demand of the tasks in a slot.
func pinOf(v *store.View, s *api.Service, spec *swarm.ServiceSpec, slot int) (p pin) {
	if s == nil || len(s.Homes) == 0 && v.Volumes.Len() == 0 {
		return p
	}
	for _, m := range api.VolumeMounts(s.ID, spec, slot) {
		vol, stored := v.Volumes.One(store.ByName, m.Name)
		switch {
		case !m.Follows():
		case !stored:
			p.wait = p.wait || slices.Contains(s.Homes, m.Source)
		case !slices.Contains(vol.Services, s.ID):
			p.wait = true
		case vol.State != api.VolumeShared && !slices.Contains(p.volumes, vol):
			p.add(v, vol)
		}
		if slices.Contains(p.volumes, vol) && writesAlone(s, m, vol) {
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
	case len(vol.Conflict) > 0 && (op == nil || op.Phase == api.PhaseCopying):
		waitFor("needs a decision: %s", cmp.Or(vol.Problem, "its data has diverged"))
		p.hold = true
	case vol.Lost == api.VolumeHidden && (op == nil || op.Phase == api.PhaseCopying):
		// The mount also reaches running containers, which would write to the old disk from then on.
		waitFor("needs a decision: %s; \"shoal volume ls\" says what you can do", vol.Lost)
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
	if nodeID != "" && vol.State == api.VolumeReady {
		p.nodeIDs = append(p.nodeIDs, nodeID)
	}
	switch {
	case nodeID == "" || nodeID == p.nodeID:
	case p.nodeID == "":
		p.name, p.nodeID = vol.Name, nodeID
	default:
		waitFor("is on node %s, and volume %s on node %s: \"shoal volume move %s %[3]s\" brings them together",
			nodeName(v, nodeID), p.name, nodeName(v, p.nodeID), vol.Name)
	}
}

// awaitsVerification reports whether the home of a volume is back, and has not reported its data yet.
func awaitsVerification(v *store.View, vol *api.Volume) bool {
	if op := vol.Operation; !vol.Unverified || op != nil && op.Phase != api.PhaseCopying {
		return false
	}
	n, ok := v.Nodes.Get(vol.Home)
	return ok && n.Status.State == swarm.NodeStateReady
}

// restrict adds a pin to what a task asks of a node.
func (p pin) restrict(v *store.View, q scheduler.Request) scheduler.Request {
	if len(p.volumes) > 0 {
		q.Volume = &scheduler.Volume{Name: p.name, NodeID: p.nodeID, Node: nodeName(v, p.nodeID)}
	}
	return q
}

// taskVolumes returns what the node of a task has to know of its volumes.
func (p pin) taskVolumes() (out []api.TaskVolume) {
	for _, vol := range p.volumes {
		settings := vol.Settings()
		t := api.TaskVolume{Name: vol.Name, Expected: vol.Created, MayShrink: settings.MayShrink}
		t.Valued = settings.Copies > 1 || vol.Backup != nil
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

// pin returns what its volumes demand of a task.
func (p *planner) pin(t *task) pin {
	if p.pins == nil {
		return pin{}
	}
	return p.pins(&p.revision(t).Spec, t.Slot)
}

// withData reports whether a task's volumes allow it to be on its node. A job goes on until a move stops tasks,
// which waits for it.
func (p *planner) withData(t *task) bool {
	pin := p.pin(t)
	if pin.prepare && t.RunsOnce() && t.DesiredState == swarm.TaskStateRunning {
		return true
	}
	away := slices.ContainsFunc(pin.nodeIDs, func(id string) bool { return id != t.NodeID })
	return !away && (!pin.hold || t.DesiredState != swarm.TaskStateRunning) && !pin.preparedInVain(t.Task)
}

// preparedInVain reports whether a task got ready for data that does not arrive any more. Its node has not
// checked that it has the volume, and it would tell of data that it does not have.
func (p pin) preparedInVain(t *api.Task) bool {
	return t.DesiredState == swarm.TaskStateReady && slices.ContainsFunc(p.volumes, func(vol *api.Volume) bool {
		failed := vol.Outcome != nil && vol.Outcome.Failed && (vol.Operation == nil || vol.Operation.Phase == api.PhaseCopying)
		return failed && slices.ContainsFunc(t.Volumes, func(v api.TaskVolume) bool { return v.Name == vol.Name && v.Arriving })
	})
}

// mayOutlast reports whether a task that has to leave its node may run until its replacement does. One
// whose data leaves may only while the replacement gets ready.
func (p *planner) mayOutlast(t *task) bool { return p.withData(t) || p.pin(t).prepare }

// heldByVolumes reports whether a task must not run yet, and takes it back if it was told to before it had a node.
func (p *planner) heldByVolumes(t *task) bool {
	pin := p.pin(t)
	held := pin.hold || pin.wait && t.NodeID != ""
	if held && t.NodeID == "" && t.DesiredState == swarm.TaskStateRunning {
		t.edit().DesiredState, t.edit().StartBy = swarm.TaskStateReady, nil
	}
	return held
}

// volumeRepaired reports whether a volume of a task has got its data back since the task's predecessor failed.
func (p *planner) volumeRepaired(t *task) bool {
	if t.CreatedAt.IsZero() { // this plan creates the task
		return false
	}
	return slices.ContainsFunc(p.pin(t).volumes, func(vol *api.Volume) bool {
		return vol.RepairedAt.After(t.CreatedAt) && vol.RepairedAt.Sub(p.now) <= clockSkew
	})
}

// hasSlotVolumes reports whether each slot of the service has data of its own.
func (p *planner) hasSlotVolumes() bool {
	return len(p.service.Homes) > 0 && slices.ContainsFunc(api.VolumeMounts(p.serviceID, &p.service.Spec, 1), func(m api.VolumeMount) bool {
		return m.PerSlot && slices.Contains(p.service.Homes, m.Source)
	})
}

// errVolumeWait is for a task that gets no node for a moment, which is not worth a reason.
var errVolumeWait = errors.New("its volume is being located")

// refusal returns why no task may get a node; nil if one may.
func (p pin) refusal() error {
	switch {
	case p.why != "":
		return errors.New(p.why)
	case p.wait:
		return errVolumeWait
	}
	return nil
}

// placeWithData finds the node of a task with volumes. Those without a home get this node, in the step of
// the task; other tasks with one of them wait until that is stored.
func (pl *placer) placeWithData(t *task, pin pin) (nodeID string, generic []swarm.GenericResource, err error) {
	v, chosen := pl.term.leases.view, pl.term.homesChosen
	if err := pin.refusal(); err != nil {
		return "", nil, err
	}
	if slices.ContainsFunc(pin.volumes, func(vol *api.Volume) bool { return chosen[vol.ID] }) {
		pl.term.dirty[t.ServiceID] = true
		return "", nil, errVolumeWait
	}
	return pl.term.nodes.PlaceWithVolume(pin.restrict(v, pl.pass.Request()), t.Task)
}

// claim notes the volumes of a task that has got its node.
func (pl *placer) claim(t *task, pin pin) {
	t.edit().Volumes = pin.taskVolumes()
	t.markOneWriter(pin)
	for _, vol := range pin.volumes {
		if vol.Home == "" && vol.Operation == nil {
			homed := api.Clone(vol)
			homed.Home, pl.term.homesChosen[vol.ID] = t.NodeID, true
			t.homes = append(t.homes, homed)
		}
	}
}

// volumesOf returns the volumes that the changes of a slot are based on. If one has changed since, a task
// might start while its data is copied for the last time.
func (p *planner) volumesOf(s *slot) (out []*api.Volume) {
	for _, t := range s.tasks {
		if !t.gone && t.Task != t.before && scheduler.Wanted(t.Task) {
			out = append(out, p.pin(t).volumes...)
		}
	}
	return out
}

// applyVolume has the services of a volume planned again, with all their slots.
func (t *leaderState) applyVolume(v *store.View, d store.Dirty) {
	old, _ := d.Old.(*api.Volume)
	now, _ := v.Volumes.Get(d.ID)
	t.free(now == nil) // a service may wait for it without being listed
	for _, id := range slices.Concat(cmp.Or(old, &api.Volume{}).Services, cmp.Or(now, &api.Volume{}).Services) {
		t.dirty[id] = true
		delete(t.slots, id)
	}
}

// RefusalAt returns why a node would not take one more task of a service, whatever volumes it has; "" if it would.
func RefusalAt(v *store.View, s *api.Service) func(nodeID string) string {
	nodes := nodesOf(v)
	r, _ := v.Revisions.Get(s.Revision)
	q, err := request(v, cmp.Or(r, &api.Revision{ServiceID: s.ID, Spec: s.Spec}))
	return func(nodeID string) string {
		if err != nil {
			return err.Error()
		}
		return nodes.RefusalAt(q, nodeID)
	}
}
