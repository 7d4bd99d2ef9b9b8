package orchestrator

import (
	"cmp"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

func TestGroupWaitsForItsRebootingNode(t *testing.T) {
	inGroup(t, func(w *world) {
		w.startGroup(1)
		w.expectGroup(groupOnN1)
		w.update(func(tx *store.Tx) error {
			cluster := api.Clone(cmp.Or(tx.Cluster(), &api.Cluster{Meta: api.Meta{ID: "cluster"}}))
			step := api.MaintenanceStep{NodeID: "n1", Phase: api.StepDraining, Held: []api.ServiceSlot{{ServiceID: "web", Slot: 1}}}
			cluster.Maintenance = &api.Maintenance{State: api.MaintenanceRunning, Steps: []api.MaintenanceStep{step}}
			return tx.Put(cluster)
		})
		w.setNode("n1", func(n *api.Node) { n.Spec.Availability = swarm.NodeAvailabilityDrain })
		w.expectGroup("")
		if left := w.tasks(func(t *api.Task) bool { return t.NodeID != "" && !api.Terminal(t.Status.State) }); len(left) > 0 {
			w.t.Fatalf("%d tasks have not stopped%s", len(left), w.dump())
		}
		w.setNode("n1", func(n *api.Node) { n.Spec.Availability = swarm.NodeAvailabilityActive })
		w.expectGroup(groupOnN1)
	})
}

func TestGroupLeavesAPausedNode(t *testing.T) {
	inGroup(t, func(w *world) {
		w.startGroup(1)
		w.setNode("n1", func(n *api.Node) { n.Spec.Availability = swarm.NodeAvailabilityPause })
		w.expectGroup(groupOnN1)
		leaving := api.Clone(w.runningOf("web"))
		leaving.Leave = true
		w.update(func(tx *store.Tx) error { return tx.Put(leaving) })
		w.expectGroupServes()
		w.expectGroup("app-1@n2 logs-1@n2 web-1@n2")
	})
}
