package progress

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/health"
)

// TestStayingTaskIsNotAwaited checks that the progress watch does not wait for a task that stays assigned to
// a down node, because that node may be down for days.
func TestStayingTaskIsNotAwaited(t *testing.T) {
	o := health.Observation{
		Service: replicatedService(2, time.Second),
		Tasks:   []swarm.Task{task(1, running, running, api.StayingError), task(2, swarm.TaskStateStarting, running)},
	}
	w := health.WatchRollout("web", "")
	if _, _, err := w.Observe(o, start); err != nil || w.Converged() {
		t.Fatalf("converged while a task starts: %v", err)
	}
	o.Tasks[1] = task(2, running, running)
	_, _, _ = w.Observe(o, start)
	const want = "overall progress: 1 out of 1 tasks, and 1 on nodes that are down (shoal.stay)"
	if f, done, err := w.Observe(o, start.Add(time.Second)); !done || err != nil || f.Overall[0] != want {
		t.Errorf("%+v, %t, %v", f, done, err)
	}
}
