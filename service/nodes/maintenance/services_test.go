package maintenance

import (
	"fmt"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/orchestrator"
)

func TestGroupMovesOrWaitsTogether(t *testing.T) {
	sidecarOf := func(owner string) func(*swarm.ServiceSpec) {
		return func(s *swarm.ServiceSpec) { s.Labels = map[string]string{api.SidecarOfLabel: owner} }
	}
	for want, changeLogs := range map[string]func(*swarm.ServiceSpec){
		`moving [web], held on "", interrupted []`:               func(*swarm.ServiceSpec) {},
		`moving [], held on "node2", interrupted [app logs web]`: withBindMount,
		`moving [], held on "", interrupted [app logs web]`: func(s *swarm.ServiceSpec) {
			s.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.hostname==n2"}}
		},
	} {
		w := newWorld(t, 1, 1)
		w.runTask("web", "n2")
		w.runTask("app", "n2", sidecarOf("web"))
		w.runTask("logs", "n2", sidecarOf("app"), changeLogs)
		var interrupted []string
		for _, interruption := range w.reboot("n2").Nodes[0].Interruptions {
			interrupted = append(interrupted, interruption.Service)
		}
		w.until("n2 moving")
		moving, heldOn := latestRun(w.View()).Steps[0].Moving, orchestrator.HeldOn(w.View(), w.task("web"))
		if got := fmt.Sprintf("moving %v, held on %q, interrupted %v", moving, heldOn, interrupted); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}
