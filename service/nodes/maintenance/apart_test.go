package maintenance

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/api"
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
