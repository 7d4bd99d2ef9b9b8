package volumes_test

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/health"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

// reportedLag is the lag that the simulated nodes report for continuous replication.
const reportedLag = 1500 * time.Millisecond

func (w *world) PullImage(_ context.Context, nodeID, _ string) error {
	w.record.note("%s pulls an image", nodeID)
	return nil
}

// withHA deploys the service db with a highly available volume on n1, and a volume replica on n2.
func (w *world) withHA(options ...option) {
	w.t.Helper()
	w.availability("n2", swarm.NodeAvailabilityPause)
	w.availability("n3", swarm.NodeAvailabilityPause)
	w.create("db", append(options, mounts("data", "shoal.ha=true"))...)
	w.runs("db", "n1")
	w.availability("n2", swarm.NodeAvailabilityActive)
	w.copied("data", "n2")
	w.availability("n3", swarm.NodeAvailabilityActive)
}

// failsOverBetween cuts n1 off, and checks when db runs on n2.
func (w *world) failsOverBetween(least, most time.Duration, meanwhile func()) {
	w.t.Helper()
	began := time.Now()
	w.lose("n1")
	meanwhile()
	w.runs("db", "n2")
	if took := time.Since(began); took < least || took > most {
		w.t.Fatalf("the failover took %s, want %s to %s", took, least, most)
	}
}

func TestHAFailover(t *testing.T) {
	const killedAfter, promised = 14500 * time.Millisecond, 25 * time.Second
	scenarios{
		"earlier stops of the service do not delay it": func(w *world) {
			w.withHA()
			for range 6 {
				w.crash("n1")
				w.await("the task has failed", func() bool { return len(w.runsOn("db")) == 0 })
				w.runs("db", "n1")
			}
			w.sendLastWrites("n1", "data")
			w.await("the task has failed", func() bool { return len(w.runsOn("db")) == 0 })
			w.failsOverBetween(0, promised, func() {})
		},
		"the whole group fails over, and gets a new replica": func(w *world) {
			w.withHA(mounts("log", "shoal.copies=2"))
			if !w.record.has("n2 pulls an image") || w.record.has("n3 pulls an image") {
				w.t.Fatal("only the node of the replica should have pulled the image")
			}
			w.failsOverBetween(killedAfter, promised, func() {})
			w.copied("data", "n3")
			w.copied("log", "n3")
			w.reconnect("n1")
			w.await("the old data is set aside", func() bool {
				former := w.volume("data").Former
				return len(former) == 1 && former[0].Aside != ""
			})
			w.until(w.unfinished)
		},
		"the leader is lost, too": func(w *world) {
			w.withHA()
			w.failsOverBetween(killedAfter, promised, func() {
				time.Sleep(2 * time.Second)
				w.lead()
			})
		},
		"only the daemon is down": func(w *world) {
			w.withHA()
			w.failsOverBetween(killedAfter, promised, func() {
				time.Sleep(5 * time.Second)
				w.editNode("n1", func(n *api.Node) { n.HostUp = true })
			})
		},
		"the home node returns within the lease": func(w *world) {
			w.withHA(labeled("shoal.exclusive.lease=1m"))
			w.lose("n1")
			time.Sleep(45 * time.Second)
			w.reconnect("n1")
			time.Sleep(2 * time.Minute)
			w.runs("db", "n1")
		},
		"a writer without a lease": func(w *world) {
			w.withHA()
			w.create("tool", mounts("data"))
			w.runs("tool", "n1")
			w.lose("n1")
			w.waitsForCommand("task tool.1 has no lease")
		},
		"a writer without a lease, and an orderly stop": func(w *world) {
			w.withHA()
			w.create("tool", mounts("data"))
			w.runs("tool", "n1")
			time.Sleep(time.Minute)
			w.shutDown("n1", "data")
			w.runs("db", "n2")
		},
		"a writer without a lease, and a label that accepts the loss": func(w *world) {
			w.withHA()
			w.must(w.relabel("data", "shoal.copies.failover=10s"))
			w.create("tool", mounts("data"))
			w.runs("tool", "n1")
			w.failsOverBetween(api.DefaultFailover, api.DefaultFailover+time.Minute, func() {})
		},
		"a replica that is far behind": func(w *world) {
			w.withHA()
			if s := w.status("data"); s.Copies[0].Lag != reportedLag || health.LagProblem(s) != "" {
				w.t.Fatalf("replicas: %+v", s.Copies)
			}
			w.failJobs(api.JobSend, false)
			time.Sleep(6 * time.Minute)
			if got := health.LagProblem(w.status("data")); !strings.Contains(got, "behind: no space left") {
				w.t.Fatalf("the problem is %q", got)
			}
			w.lose("n1")
			w.waitsForCommand("the volume replica is far behind")
		},
		"a fallback to periodic transfers stays visible": func(w *world) {
			w.withHA()
			for _, problem := range []string{"the pauses are too long", ""} {
				w.locked(func() { w.replicationProblem = problem })
				time.Sleep(time.Minute)
				if c := w.status("data").Copies[0]; c.Problem != problem || c.Lag > 20*time.Second {
					w.t.Fatalf("the replica is %+v, want a recent replica with the problem %q", c, problem)
				}
			}
		},
		"the node of the replica is lost": func(w *world) {
			w.withHA()
			w.lose("n2")
			time.Sleep(90 * time.Second)
			if got := w.completeCopies("data"); !slices.Contains(got, "n3") {
				w.t.Fatalf("the replicas are on %q", got)
			}
		},
	}.run(t)
}

func TestHAEvacuation(t *testing.T) {
	scenarios{
		"a drain": func(w *world) {
			w.withHA(mounts("log"))
			w.availability("n1", swarm.NodeAvailabilityDrain)
			w.reaches("data", api.PhasePreparing)
			if on := w.runsOn("db"); !slices.Equal(on, []string{"n1"}) {
				w.t.Fatalf("db runs on %q while its data is copied", on)
			}
			w.ends("log", false, "moved from n1 to n2")
			w.runs("db", "n2")
			w.copied("data", "n3")
		},
		"backups take longer than their interval": func(w *world) {
			w.withHA()
			setEvery := func(every time.Duration) {
				w.edit(func(tx *store.Tx) error {
					v, _ := tx.Volumes.One(store.ByName, "data")
					v = api.Clone(v)
					v.Backup = &api.VolumeBackup{Plan: plan(every)}
					return tx.Put(v)
				})
			}
			setEvery(time.Millisecond)
			w.await("a backup runs", func() bool { return w.volume("data").Operation != nil })
			w.availability("n1", swarm.NodeAvailabilityDrain)
			w.runs("db", "n2")
			setEvery(0)
		},
		"a reboot": func(w *world) {
			w.withHA()
			w.editNode("n1", func(n *api.Node) { n.Rebooting, n.Spec.Availability = true, swarm.NodeAvailabilityPause })
			w.runs("db", "n2")
			w.ends("data", false, "moved from n1 to n2")
			w.copied("data", "n1")
		},
		"the node fails before its reboot": func(w *world) {
			w.withHA()
			w.editNode("n1", func(n *api.Node) { n.Rebooting, n.Spec.Availability = true, swarm.NodeAvailabilityPause })
			w.reaches("data", api.PhasePreparing)
			w.failsOverBetween(api.DefaultLease, 30*time.Second, func() {})
		},
		"no other node takes the volume at first": func(w *world) {
			w.withHA(constrained("node.hostname!=n3"))
			couldMove := w.status("data").MovesOnDrain
			w.availability("n2", swarm.NodeAvailabilityPause)
			if canMove := w.status("data").MovesOnDrain; !couldMove || canMove {
				w.t.Fatalf("MovesOnDrain is %t with n2, and %t without n2", couldMove, canMove)
			}
			w.availability("n1", swarm.NodeAvailabilityDrain)
			w.runs("db")
			if got := strings.Join(w.status("data").Warnings, "\n"); !strings.Contains(got, "cannot move away from node n1") {
				w.t.Fatalf("warnings: %s", got)
			}
			w.availability("n2", swarm.NodeAvailabilityActive)
			w.runs("db", "n2")
		},
		"the nodes are tried in turn": func(w *world) {
			w.withHA()
			w.failJobs(api.JobSend, false)
			w.availability("n1", swarm.NodeAvailabilityDrain)
			for _, want := range [][]string{{"n2"}, {"n2", "n3"}, {"n3", "n2"}} {
				w.await("the next move has failed", func() bool {
					v := w.volume("data")
					return v.Operation == nil && slices.Equal(v.TriedTargets, want)
				})
			}
			w.failJobs("", false)
			w.runs("db", "n3")
			w.await("the attempts are forgotten", func() bool { return len(w.volume("data").TriedTargets) == 0 })
		},
		"a failed move to the only possible node is repeated": func(w *world) {
			w.withHA(constrained("node.hostname!=n3"))
			w.failJobs(api.JobSend, false)
			w.availability("n1", swarm.NodeAvailabilityDrain)
			w.runs("db")
			w.failJobs("", false)
			w.runs("db", "n2")
			w.ends("data", false, "moved from n1 to n2")
		},
	}.run(t)
}

func TestHAGroupKeepsItsPauses(t *testing.T) {
	simulate(t, 3, func(w *world) {
		w.withHA(mounts("log"))
		change := api.VolumeChange{AddLabels: map[string]string{api.PauseLabel: "false"}}
		for _, name := range []string{"data", "log"} {
			if err := volumeapi.Update(w.ctx, w.Control, name, change); err == nil || !strings.Contains(err.Error(), "requires pauses") {
				w.t.Errorf("volume %s: got the error %v", name, err)
			}
		}
	})
}
