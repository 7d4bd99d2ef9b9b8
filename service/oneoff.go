package service

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/store"
	"shoal/internal/api"
)

// oneOffSlot is where a plan keeps the one-off tasks of a service. It joins the other slots only when these
// are planned, so that nothing counts, updates or restarts its tasks.
var oneOffSlot = slotKey{number: -1}

// NewOneOff returns a one-off task of a service, and its revision. spec has the command; the container
// keeps all of it that is not there for clients. The task is prepared, and waits to be started.
func NewOneOff(serviceID string, spec swarm.ServiceSpec, images api.ImageSet, o api.OneOff, now time.Time) (*api.Revision, *api.Task) {
	spec.EndpointSpec, spec.UpdateConfig, spec.RollbackConfig = nil, nil, nil
	labels := map[string]string{}
	for label, value := range spec.Labels {
		if !api.ConcernsHTTP(label) && !strings.HasPrefix(label, api.AutoscaleLabel) && label != api.HostIPLabel {
			labels[label] = value
		}
	}
	labels[api.ReadyLabel] = "start"
	spec.Labels = labels

	t := &spec.TaskTemplate
	t.RestartPolicy = &swarm.RestartPolicy{Condition: swarm.RestartPolicyConditionNone}
	t.ContainerSpec = api.Clone(t.ContainerSpec)
	t.ContainerSpec.Healthcheck = &container.HealthConfig{Test: []string{"NONE"}}
	t.ContainerSpec.Hostname = "" // engines answer it to the other containers of the node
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

// planOneOffs starts, stops and deletes the one-off tasks.
func (p *planner) planOneOffs() {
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
	p.deleteOldest(past, max(p.history, 1)) // the output of the last one is always there to be read
}

// planClientRun removes the task of a client that is gone. The request that made it starts it, renews it and
// removes it, unless its manager is lost.
func (p *planner) planClientRun(t *task) {
	switch {
	case t.DesiredState == swarm.TaskStateRemove:
	case !t.OneOff.Until.After(p.now):
		t.remove()
	case t.wanted() && p.lostVolumes(t):
		t.stop()
		fallthrough
	default:
		p.replanAt(t.OneOff.Until)
	}
}

// lostVolumes reports whether the data of a task's volumes is not on its node any more.
func (p *planner) lostVolumes(t *task) bool { return t.NodeID != "" && !t.over() && !p.withData(t) }

// OneOffWaits returns why the volumes of a one-off task do not let it start yet; "" if they do. The
// transaction that starts it depends on them.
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
