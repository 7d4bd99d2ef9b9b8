package orchestrator

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TestGlobalJobWaitsForNodes checks that a run of a global job is only complete after the job has run on all nodes.
func TestGlobalJobWaitsForNodes(t *testing.T) {
	inWorld(t, 3, func(w *world) {
		state := func(s swarm.NodeState) func(*api.Node) { return func(n *api.Node) { n.Status.State = s } }
		expectErr := func(want string) {
			t.Helper()
			if runs := w.service().Schedule.Runs; runs[len(runs)-1].Err != want {
				t.Errorf("error %q, want %q", runs[len(runs)-1].Err, want)
			}
		}
		w.starts("complete 1m")
		w.create(0, "backup", scheduled("0 * * * *", "shoal.schedule.deadline=30m"), constrained("node.labels.out!=true"), func(s *swarm.ServiceSpec) {
			s.Mode = swarm.ServiceMode{GlobalJob: &swarm.GlobalJob{}}
		})
		w.wait(59 * time.Minute)
		for _, id := range []string{"n1", "n2", "n3"} { // Simulate a restart of the whole cluster.
			w.setNode(id, state(swarm.NodeStateDown))
		}
		w.wait(5 * time.Minute)
		w.expectRuns("01:00")
		w.setNode("n1", state(swarm.NodeStateReady))
		w.setNode("n2", state(swarm.NodeStateReady))
		w.wait(30 * time.Second)
		w.setNode("n2", state(swarm.NodeStateDown)) // Node n2 goes down again and loses its task.
		w.wait(5 * time.Minute)
		w.expectRuns("01:00")
		w.setNode("n2", state(swarm.NodeStateReady))
		w.setNode("n3", state(swarm.NodeStateReady))
		w.wait(2 * time.Minute)
		w.expectRuns("01:00 complete")

		w.setNode("n2", func(n *api.Node) { n.Spec.Availability = swarm.NodeAvailabilityPause })
		w.setNode("n3", state(swarm.NodeStateDown))
		w.wait(time.Hour)
		w.expectRuns("01:00 complete, 02:00")
		w.wait(30 * time.Minute)
		w.expectRuns("01:00 complete, 02:00 failed")
		expectErr("did not run on n2 (paused), n3 (down)")
		w.expectQuiet()

		w.setNode("n2", func(n *api.Node) { n.Spec.Availability = swarm.NodeAvailabilityDrain })
		w.setNode("n3", func(n *api.Node) { n.Spec.Labels = map[string]string{"out": "true"} })
		w.wait(time.Hour)
		w.expectRuns("01:00 complete, 02:00 failed, 03:00 complete")
		w.setNode("n1", func(n *api.Node) { n.Spec.Availability = swarm.NodeAvailabilityDrain })
		w.wait(time.Hour)
		w.expectRuns("01:00 complete, 02:00 failed, 03:00 complete, 04:00 failed")
		expectErr("no node can run the job: the nodes are drained, or the job's constraints exclude them")
	})
}

// TestAbsentNodeDelaysNoRun checks that a node that stays down does not prevent the next run of a scheduled
// global job.
func TestAbsentNodeDelaysNoRun(t *testing.T) {
	for _, overlap := range []string{"skip", "replace"} {
		inWorld(t, 2, func(w *world) {
			w.starts("complete 1m")
			w.create(0, "backup", scheduled("*/10 * * * *", "shoal.schedule.overlap="+overlap), func(s *swarm.ServiceSpec) {
				s.Mode = swarm.ServiceMode{GlobalJob: &swarm.GlobalJob{}}
			})
			w.setNode("n2", func(n *api.Node) { n.Status.State = swarm.NodeStateDown })
			w.wait(25 * time.Minute)
			w.expectRuns("00:10 failed, 00:20")
		})
	}
}
