package orchestrator

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/health"
)

func mayConvert(t *api.Task) bool { return t.Data().MayConvert }

func TestOnlyANewImageOnItsDataGetsMoreTime(t *testing.T) {
	data := writes("data", nil)
	stopFirst := func(s *swarm.ServiceSpec) { s.UpdateConfig.Order = swarm.UpdateOrderStopFirst }
	force := func(s *swarm.ServiceSpec) { s.TaskTemplate.ForceUpdate++ }
	for name, test := range map[string]struct {
		options []option
		image   string
		marked  int
	}{
		"a new image":         {[]option{fromCompose, stopFirst, data}, "v2", 1},
		"the same image":      {[]option{fromCompose, stopFirst, data, force}, "v1", 0},
		"no data":             {[]option{fromCompose, stopFirst}, "v2", 0},
		"a Swarm service":     {[]option{data}, "v2", 0},
		"an explicit timeout": {[]option{fromCompose, stopFirst, data, withLabel("shoal.start-timeout", "1h")}, "v2", 0},
	} {
		t.Run(name, func(t *testing.T) {
			inWorld(t, 1, func(w *world) {
				w.create(1, "v1", test.options...)
				w.wait(time.Minute)
				w.fate = func(*api.Task, string) string { return "never" }
				w.change(test.image, test.options...)
				w.wait(time.Minute)
				w.reportOf("web-2", func(t *api.Task) {
					status := swarm.TaskStatus{State: swarm.TaskStateStarting, Err: "late", Timestamp: time.Now()}
					t.SetStatus(status, &api.Reason{Code: api.ReasonWorksOnData})
				})
				w.wait(health.DataWorkWithin - time.Second)
				w.expectRollouts("update running")
				if got := len(w.tasks(mayConvert)); got != test.marked {
					t.Errorf("%d tasks get more time, want %d%s", got, test.marked, w.dump())
				}
				w.wait(2 * time.Second)
				if len(w.tasks(mayConvert)) > 0 {
					t.Errorf("the time has no end%s", w.dump())
				}
			})
		})
	}
}

func TestFailedRollbackKeepsTheCauseOfTheUpdate(t *testing.T) {
	inWorld(t, 1, func(w *world) {
		w.create(1, "v1", updating(swarm.UpdateConfig{FailureAction: swarm.UpdateFailureActionRollback}))
		w.wait(time.Minute)
		w.fate = func(*api.Task, string) string { return "crash 1s" }
		w.change("v2")
		w.wait(10 * time.Second)
		w.expectUpdate(swarm.UpdateStateRollbackPaused, "")
		rollouts := w.service().Rollouts
		cause := rollouts[len(rollouts)-2].Reason.Task
		if len(w.tasks(func(t *api.Task) bool { return t.ID == cause && t.Revision == "web-2" })) != 1 {
			t.Errorf("the update names the task %q%s", cause, w.dump())
		}
	})
}
