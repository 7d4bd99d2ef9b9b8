package volumes_test

import (
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// sendLastWrites ends the containers of a node, and gives the replicas of some volumes all data and the final mark.
func (w *world) sendLastWrites(id string, volumes ...string) {
	w.record.note("%s sends its last writes", id)
	w.locked(func() {
		home := w.nodes[id]
		for _, c := range home.containers {
			if c.running {
				home.end(c, swarm.TaskStateFailed, "the engine has stopped")
			}
		}
		for _, name := range volumes {
			for _, n := range w.nodes {
				if replica := n.dirs[copyPrefix+name]; replica != nil && n.connected() {
					replica.data = home.data(name)
					replica.at = time.Now()
					replica.final = true
				}
			}
		}
		home.wake.Notify()
	})
}

// shutDown stops a node in order, and waits until the leader has noticed that.
func (w *world) shutDown(id string, volumes ...string) {
	w.lose(id)
	w.sendLastWrites(id, volumes...)
	time.Sleep(3 * downAfter)
}

// waitsForCommand requires that db stays down, and that the status of its volume offers the failover to n2.
func (w *world) waitsForCommand(reason string) {
	w.t.Helper()
	time.Sleep(2 * api.DefaultFailover)
	s := w.status("data")
	if s.NodeID != "n1" || !strings.Contains(s.Problem, "no automatic failover, because "+reason) {
		w.t.Fatalf("the volume is on %s, with the problem %q", s.NodeID, s.Problem)
	}
	offer := s.Failover
	if offer == nil || offer.Node != "n2" || offer.Command != "shoal volume failover data" || !strings.HasPrefix(offer.Loss, "the writes since ") {
		w.t.Fatalf("the offer is %+v", offer)
	}
}

// failsOverWithoutLoss requires that db starts on a node after the usual delay, with all that it has written on n1.
func (w *world) failsOverWithoutLoss(to string) {
	w.t.Helper()
	if s := w.status("data"); s.Failover != nil || !strings.Contains(s.Problem, "loses no writes; that happens automatically") {
		w.t.Fatalf("the volume has the offer %+v and the problem %q", s.Failover, s.Problem)
	}
	time.Sleep(api.DefaultFailover - time.Minute)
	if home := w.volume("data").Home; home != "n1" {
		w.t.Fatalf("the volume is on %s before the delay has passed", home)
	}
	w.runs("db", to)
	w.locked(func() {
		if got, want := w.nodes[to].data("data"), w.nodes["n1"].data("data"); !got.includes(want) {
			w.t.Errorf("%s has %v, which does not include %v", to, got, want)
		}
	})
}

func TestFailoverLosesNoWritesUnasked(t *testing.T) {
	const unsent = "the node may have writes that it has not replicated"
	scenarios{
		"a home node that is cut off": func(w *world) {
			w.withDefaultCopy(nil)
			w.lose("n1")
			w.waitsForCommand(unsent)
			w.must(w.failOver("data", "", false))
			w.runs("db", "n2")
		},
		"an invalid delay accepts no loss": func(w *world) {
			w.withDefaultCopy(nil)
			w.edit(func(tx *store.Tx) error {
				v, _ := tx.Volumes.One(store.ByName, "data")
				v = api.Clone(v)
				v.Labels = labelMap("shoal.copies=2", "shoal.copies.failover=never")
				return tx.Put(v)
			})
			w.lose("n1")
			w.waitsForCommand(unsent)
		},
		"a home node that is cut off, and then removed": func(w *world) {
			w.withDefaultCopy(nil)
			w.removeNode("n1")
			w.waitsForCommand(unsent)
		},
		"an orderly stop": func(w *world) {
			w.withDefaultCopy([]option{mounts("log")})
			w.shutDown("n1", "data", "log")
			w.failsOverWithoutLoss("n2")
		},
		"an orderly stop, and a new leader": func(w *world) {
			w.withDefaultCopy(nil)
			w.lose("n1")
			w.sendLastWrites("n1", "data")
			w.lead()
			time.Sleep(3 * downAfter)
			w.failsOverWithoutLoss("n2")
		},
		"an orderly stop of the engine and the daemon, on a host that stays up": func(w *world) {
			w.withDefaultCopy(nil)
			w.shutDown("n1", "data")
			w.editNode("n1", func(n *api.Node) { n.HostUp = true })
			w.failsOverWithoutLoss("n2")
		},
		"an orderly stop, and the removal of the node": func(w *world) {
			w.withDefaultCopy(nil)
			w.shutDown("n1", "data")
			w.removeNode("n1")
			w.runs("db", "n2")
		},
		"only one of two replicas has the last writes": func(w *world) {
			w.deploy("db", "n1", mounts("data", "shoal.copies=3"))
			w.copied("data", "n2", "n3")
			w.lose("n2")
			w.shutDown("n1", "data")
			w.reconnect("n2")
			time.Sleep(time.Second)
			w.failsOverWithoutLoss("n3")
		},
		"only one of two volumes has its last writes": func(w *world) {
			w.withDefaultCopy([]option{mounts("log")})
			w.shutDown("n1", "data")
			w.waitsForCommand(unsent)
		},
		"the home node returns, and is cut off before its next transfer": func(w *world) {
			w.withDefaultCopy(nil)
			w.shutDown("n1", "data")
			w.failJobs(api.JobSend, false)
			w.reconnect("n1")
			w.await("the node is back", func() bool { return !w.volume("data").Copies[0].Final })
			w.lose("n1") // The leader has not seen a task run.
			w.lead()
			w.waitsForCommand(unsent)
			w.removeNode("n1")
			w.waitsForCommand(unsent)
		},
		"a second orderly stop soon after the return": func(w *world) {
			w.withDefaultCopy(nil, "shoal.copies.every=1h")
			w.shutDown("n1", "data")
			w.reconnect("n1")
			time.Sleep(30 * time.Second)
			w.shutDown("n1", "data")
			w.failsOverWithoutLoss("n2")
		},
	}.run(t)
}
