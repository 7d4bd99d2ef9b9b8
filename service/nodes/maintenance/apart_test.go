package maintenance

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestRebootWaitsForOtherMember(t *testing.T) {
	apart := func(s *swarm.ServiceSpec) { s.Labels = map[string]string{api.ApartLabel: "db"} }
	w := newWorld(t, 1, 1)
	w.runTask("a", "n1", apart)
	w.runTask("b", "n2", apart)
	w.editTask("a", func(t *api.Task) { t.Status.State = swarm.TaskStateStarting })
	w.now = w.task("a").UpdatedAt
	w.reboot("n2")
	w.until("n2 waiting: one member at a time: a.1 (shoal.apart=db) is not healthy")
	w.editTask("a", func(t *api.Task) { t.Status.State = swarm.TaskStateRunning })
	w.until("n2 draining")
}

func TestNodesWithMembersOfOneGroupRebootInTurn(t *testing.T) {
	apart := func(s *swarm.ServiceSpec) { s.Labels = map[string]string{api.ApartLabel: "db"} }
	w := newWorld(t, 1, 2)
	w.runTask("a", "n2", apart)
	w.runTask("b", "n3", apart)
	run := &api.Maintenance{Kind: api.MaintenanceReboot, Parallelism: 2}
	for _, name := range []string{"a", "b"} {
		run.Steps = append(run.Steps, api.MaintenanceStep{NodeID: w.task(name).NodeID, Phase: api.StepPending})
	}
	var p planner
	p.view, p.run = w.View(), run
	p.beginBatch()
	if active := p.activeNodes(); len(active) != 1 {
		t.Errorf("the batch has the nodes %v, want one", active)
	}
}
