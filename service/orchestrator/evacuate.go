package orchestrator

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
)

// Evacuation predicts which tasks could move away from a node.
type Evacuation struct {
	view  *store.View
	nodes *scheduler.State
}

// NewEvacuation returns a predictor for a state of the cluster.
func NewEvacuation(v *store.View) Evacuation { return Evacuation{view: v, nodes: nodesOf(v)} }

// Stranded returns the reason for each of the tasks that no other node would accept, by task ID. The tasks compete for
// the free resources.
func (e Evacuation) Stranded(from *api.Node, tasks []*api.Task) map[string]error {
	drained := api.Clone(from)
	drained.Spec.Availability = swarm.NodeAvailabilityDrain
	e.nodes.SetNode(drained)
	defer e.nodes.SetNode(from)
	stranded := map[string]error{}
	for _, t := range tasks {
		replacement := api.Clone(t)
		replacement.ID += "-replacement"
		defer e.nodes.RemoveTask(replacement.ID)
		if err := e.place(replacement); err != nil {
			stranded[t.ID] = err
		}
	}
	return stranded
}

func (e Evacuation) place(t *api.Task) error {
	s, _ := e.view.Services.Get(t.ServiceID)
	r, _ := e.view.Revisions.Get(t.Revision)
	switch {
	case s == nil || r == nil:
		return errors.New("the service is being removed")
	case t.Home != "":
		return errors.New("it is a global service")
	case e.view.Nodes.Len() == 1:
		return errors.New("there is no other node")
	}
	if pin := pinOf(e.view, s, &r.Spec, t.Slot); len(pin.volumes) > 0 {
		return fmt.Errorf("volume %s is on this node", cmp.Or(pin.name, pin.volumes[0].Name))
	}
	q, err := request(e.view, r)
	if err == nil {
		_, _, err = e.nodes.Pass(q).Place(t)
	}
	return err
}

// HeldOn returns the ID of the node that a task must return to because of a reboot, or "" if the task may run anywhere.
// A reboot that ends early still holds the tasks that were waiting, as long as their node is available.
func HeldOn(v *store.View, t *api.Task) string {
	cluster := v.Cluster()
	if cluster == nil || cluster.Maintenance == nil {
		return ""
	}
	run := cluster.Maintenance
	if !run.IsRunning() && (t.CreatedAt.IsZero() || t.CreatedAt.After(run.EndedAt)) {
		return ""
	}
	for _, step := range run.Steps {
		if !slices.Contains(step.Held, api.ServiceSlot{ServiceID: t.ServiceID, Slot: t.Slot}) {
			continue
		}
		n, ok := v.Nodes.Get(step.NodeID)
		isAvailable := ok && n.Status.State != swarm.NodeStateDown && n.Spec.Availability == swarm.NodeAvailabilityActive
		if step.IsActive() || isAvailable {
			return step.NodeID
		}
	}
	return ""
}

// placeHeld places a task on the rebooting node that has its data; see api.MaintenanceStep.Held.
func (pl *placer) placeHeld(t *task, nodeID string) ([]swarm.GenericResource, error) {
	generic, err := pl.placeOnOwnNode(t, nodeID)
	if err != nil {
		return nil, fmt.Errorf("%w; its data is on node %s, which is being rebooted", err, nodeName(pl.term.leases.view, nodeID))
	}
	return generic, nil
}
