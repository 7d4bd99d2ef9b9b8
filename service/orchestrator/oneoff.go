package orchestrator

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// oneOffSlot is the pseudo-slot in which a plan keeps a service's one-off tasks. It is added to the list of
// slots only after the other slots have been planned, so that its tasks are never counted, updated or
// restarted.
var oneOffSlot = slotKey{number: -1}

// NewOneOff returns a one-off task for a service, together with its revision. spec contains the command to
// run. The container keeps all settings of the spec except those for serving clients. The task is prepared on
// its node and then waits to be started.
func NewOneOff(serviceID string, spec swarm.ServiceSpec, images api.ImageSet, o api.OneOff, now time.Time) (*api.Revision, *api.Task) {
	spec.EndpointSpec, spec.UpdateConfig, spec.RollbackConfig = nil, nil, nil
	labels := map[string]string{}
	for label, value := range spec.Labels {
		if !api.ConcernsHTTP(label) && !strings.HasPrefix(label, api.AutoscaleLabel) && label != api.HostIPLabel {
			labels[label] = value
		}
	}
	labels[api.ReadyLabel] = "start"
	spec.Labels = api.WithHooksOf(labels, nil)

	t := &spec.TaskTemplate
	t.RestartPolicy = &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionNone}
	t.ContainerSpec = api.Clone(t.ContainerSpec)
	t.ContainerSpec.Healthcheck = &container.HealthConfig{Test: []string{"NONE"}}
	t.ContainerSpec.Hostname = "" // Clear the hostname, because the engine would resolve it for other containers on the node.
	t.Networks = slices.Clone(t.Networks)
	for i := range t.Networks {
		t.Networks[i].Aliases = nil
	}
	if t.Placement != nil {
		t.Placement = api.Clone(t.Placement)
		t.Placement.MaxReplicas = 0
	}
	r := &api.Revision{Meta: api.Meta{ID: api.NewID()}, ServiceID: serviceID, Spec: spec, Images: images, OneOff: o.Kind}
	return r, &api.Task{
		Meta: api.Meta{ID: api.NewID()}, ServiceID: serviceID, Revision: r.ID, OneOff: &o, DesiredState: swarm.TaskStateReady,
		Status: swarm.TaskStatus{Timestamp: now, State: swarm.TaskStatePending, Message: "pending task scheduling"},
	}
}

// oneOffPlanner starts and stops one-off tasks.
type oneOffPlanner struct{ *draft }

// planOneOffs starts, stops and deletes a service's one-off tasks.
func (p *oneOffPlanner) planOneOffs() {
	var past []*task
	for _, t := range p.oneOffs.tasks {
		switch {
		case p.service == nil:
			t.remove()
		case t.OneOff.Kind == api.OneOffRun:
			p.planClientRun(t)
		case t.wanted():
			p.planBefore(t)
		case p.ended(t) && !p.holds(t):
			past = append(past, t)
		}
		if t.DesiredState == swarm.TaskStateRemove {
			t.gone = p.ended(t)
		}
	}
	p.deleteOldest(past, max(p.history, 1)) // Always keep the last task, so that its output can be read.
}

// planClientRun removes a one-off task whose client has disappeared. Normally the API request that created
// the task also starts, renews and removes it. That does not happen if the request's manager fails.
func (p *oneOffPlanner) planClientRun(t *task) {
	switch {
	case t.DesiredState == swarm.TaskStateRemove:
	case t.OneOff.Detached:
		p.planDetachedRun(t)
	case !t.OneOff.Until.After(p.now):
		t.remove()
	case t.wanted() && p.lostVolumes(t):
		t.stop()
		fallthrough
	default:
		p.replanAt(t.OneOff.Until)
	}
}

// detachedRunKept is how long the task of a detached command stays after its exit, so that its exit code can be read.
const detachedRunKept = time.Minute

// planDetachedRun removes the task of a command without a client after the command has exited.
func (p *oneOffPlanner) planDetachedRun(t *task) {
	switch until := t.UpdatedAt.Add(detachedRunKept); {
	case t.wanted() && (t.over() || p.lostVolumes(t)):
		t.stop() // The node then closes the command's ports.
		p.replanAt(p.now.Add(detachedRunKept))
	case !p.ended(t):
	case until.After(p.now):
		p.replanAt(until)
	default:
		t.remove()
	}
}

// lostVolumes reports whether the data of a task's volumes is no longer on the task's node.
func (p *serviceView) lostVolumes(t *task) bool { return t.NodeID != "" && !t.over() && !p.withData(t) }

// OneOffWaits returns the reason why a one-off task cannot start yet because of its volumes, or "" if it can
// start. It also makes the transaction fail if those volumes change before it commits.
func OneOffWaits(tx *store.Tx, t *api.Task) string {
	s, _ := tx.Services.Get(t.ServiceID)
	r, ok := tx.Revisions.Get(t.Revision)
	if !ok {
		return ""
	}
	pin := pinOf(&tx.View, s, &r.Spec, t.Slot)
	for _, vol := range pin.volumes {
		tx.Check(vol)
	}
	if pin.hold || pin.wait {
		return cmp.Or(pin.why, "its volumes are being moved or restored")
	}
	return ""
}
