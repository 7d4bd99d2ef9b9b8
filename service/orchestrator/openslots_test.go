package orchestrator

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/repeat"
	"github.com/shoal-cluster/shoal/internal/test/rollouttest"
)

// comparePlans watches the test cluster until ctx is canceled, and checks that each incremental plan equals
// the full plan.
func (w *world) comparePlans(ctx context.Context) {
	f := w.follow()
	defer f.feed.Close()
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-f.feed.Ready():
		case <-timer.C:
		}
		if !f.round() {
			return
		}
		if at, ok := f.delayQueue.first(); ok {
			timer.Reset(time.Until(at))
		}
	}
}

// follower computes plans like a leader but does not write them. It may miss the real leader's intermediate
// changes, because the store's change feed only delivers the latest state.
type follower struct {
	*leaderState
	w    *world
	feed *store.Feed
}

func (w *world) follow() *follower {
	feed := w.store.Watch(api.KindCluster, api.KindNode, api.KindService, api.KindTask, api.KindNetwork)
	f := &follower{leaderState: newLeaderState(w.store, zap.NewNop()), w: w, feed: feed}
	f.atOnce, f.dependencies = fewAtOnce, shopDependencies
	return f
}

// round plans the services that have changed. The incremental plan, which covers only slots with pending
// work, must equal the plan over all slots. round also counts the slots that the incremental plan skipped.
func (f *follower) round() (equal bool) {
	v, dirty, all := f.feed.TakeView()
	if all {
		f.rebuild(v)
	} else {
		f.applyChanges(v, dirty)
	}
	now := time.Now()
	for _, id := range f.delayQueue.due(now) {
		f.dirty[id] = true
	}
	f.leases.begin(v)
	for id := range f.dirty {
		p := f.plan(v, id, now)
		if p.settled != nil {
			f.w.leftOut.Add(int64(p.settled.count()))
		}
		in := f.input(v, id, now)
		in.tasks = slices.Collect(v.Tasks.By(store.ByService, id))
		full := plan(in)
		if p.settled != nil && p.wake.Equal(p.settled.until) && (full.wake.IsZero() || full.wake.After(p.wake)) {
			full.wake = p.wake // The node has come back in the meantime. Planning once more than necessary is harmless.
		}
		if got, want := describe(p), describe(full); got != want {
			f.w.t.Errorf("%s: the plan of %d open slots is\n%s\nthat of all is\n%s", now, len(p.slots), got, want)
			return false
		}
		f.delayQueue.set(id, p.wake)
		f.remember(v, p)
	}
	clear(f.dirty)
	return true
}

// describe returns all decisions of a plan as text, without the IDs of newly created tasks.
func describe(p *planner) string {
	out := []string{"again at " + p.wake.String()}
	revisions := map[string]bool{}
	for _, s := range p.slots {
		for _, t := range s.tasks {
			revisions[t.Revision] = true
			if t.before == nil {
				t.ID = ""
			}
		}
	}
	for _, s := range p.steps() {
		for _, o := range s.puts {
			raw, err := json.Marshal(o)
			out = append(out, fmt.Sprint("put ", string(raw), err))
		}
		for _, o := range s.deletes {
			out = append(out, "delete "+o.GetMeta().ID)
		}
	}
	for _, r := range slices.Sorted(maps.Keys(revisions)) {
		if avoid := p.placing.failuresByNode(r); len(avoid) > 0 {
			out = append(out, fmt.Sprint("avoid ", r, avoid))
		}
	}
	if p.service != nil && p.updating() {
		inPlace := newInPlace(p)
		out = append(out, fmt.Sprint("leaving ", p.placing.leaving(), inPlace.leaving, inPlace.busy, len(inPlace.replaced)))
	}
	return strings.Join(out, "\n")
}

// TestOpenSlots applies random sequences of changes to a service that is large enough for incremental
// planning to skip stable slots. comparePlans checks each plan.
func TestOpenSlots(t *testing.T) {
	for seed := range uint64(repeat.Times(1, 8, 8)) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			inWorld(t, 5, func(w *world) {
				w.history(rand.New(rand.NewPCG(seed, 2)))
				if w.leftOut.Load() == 0 {
					t.Error("every plan had all slots")
				}
			})
		})
	}
}

// TestSlotsReplacedUnseen checks incremental planning when the planner has marked a slot as the next one to
// update, but missed the intermediate changes in which that slot's task was replaced.
func TestSlotsReplacedUnseen(t *testing.T) {
	inWorld(t, 2, func(w *world) {
		w.fate = badV2("crash 1s")
		// A slot with a mount stays open during its update, and only then is the next slot marked in advance.
		mounts := func(s *swarm.ServiceSpec) {
			s.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeTmpfs, Target: "/tmp"}}
		}
		w.create(4, "v1", mounts, updating(swarm.UpdateConfig{Parallelism: 1, FailureAction: swarm.UpdateFailureActionContinue}))
		w.wait(time.Minute)
		w.change("v2")
		w.wait(100 * time.Millisecond)
		f := w.follow()
		defer f.feed.Close()
		f.round() // The first slot is being updated, and the second slot is next.
		second := func(t *api.Task) bool { return t.Slot == 2 && t.Revision == "web-2" }
		for len(w.tasks(second)) == 0 {
			w.wait(100 * time.Millisecond)
		}
		w.depose()
		defer w.lead()
		w.report(w.tasks(second)[0].ID, swarm.TaskStateRejected, "No such image")
		before := w.leftOut.Load()
		f.round() // The plan must now continue with the third slot.
		if w.leftOut.Load() == before {
			t.Error("the plan had all slots")
		}
	})
}

// TestWaitingSlotsAreSkipped checks that a plan examines no slot while an update only waits for nodes.
func TestWaitingSlotsAreSkipped(t *testing.T) {
	for _, order := range []string{swarm.UpdateOrderStopFirst, swarm.UpdateOrderStartFirst} {
		inWorld(t, 2, func(w *world) {
			w.fate = badV2("never")
			w.create(8, "v1", updating(swarm.UpdateConfig{Parallelism: 3, Order: order}))
			w.wait(time.Minute)
			w.change("v2")
			w.wait(time.Minute)
			f := w.follow()
			defer f.feed.Close()
			f.round()
			if p := f.plan(w.store.View(), "web", time.Now()); len(p.slots) != 0 || p.settled.inFlight() != 3 {
				t.Errorf("%s: the plan examines %d slots, and %d wait", order, len(p.slots), p.settled.inFlight())
			}
		})
	}
}

// TestRevisionsOfSettledSlots checks that a revision is kept while a slot's task history refers to it, even
// if incremental planning skips that slot.
func TestRevisionsOfSettledSlots(t *testing.T) {
	inWorld(t, 2, func(w *world) {
		w.update(func(tx *store.Tx) error {
			c, limit := api.Clone(tx.Cluster()), int64(30)
			c.Spec.Orchestration.TaskHistoryRetentionLimit = &limit
			return tx.Put(c)
		})
		w.create(4, "v0", updating(swarm.UpdateConfig{Monitor: time.Second}))
		w.wait(time.Minute)
		for i := range keptRevisions + 3 {
			w.change(fmt.Sprint("v", i+1))
			w.wait(time.Minute)
		}
		w.report(w.tasks(isRunning)[0].ID, swarm.TaskStateFailed, "killed")
		w.wait(time.Minute)
		if n := w.store.View().Revisions.Len(); n != keptRevisions+4 {
			t.Errorf("%d revisions are left", n)
		}
	})
}

func (w *world) history(rnd *rand.Rand) {
	w.fate = func(task *api.Task, image string) string {
		if strings.HasPrefix(image, "bad") && task.Slot%3 == 1 {
			return "crash 1s"
		}
		if strings.HasPrefix(image, "flaky") && task.Slot%4 == 1 && task.Attempts == 0 {
			return "crash 1s"
		}
		return map[string]string{"done": "complete 2s", "stuck": "never"}[image]
	}
	second := func(n int) time.Duration { return time.Duration(rnd.IntN(n)) * time.Second }
	settings := func() option {
		c := swarm.UpdateConfig{
			Parallelism: rnd.Uint64N(4), Delay: second(4), Monitor: second(8), MaxFailureRatio: float32(rnd.IntN(3)) / 5,
			FailureAction: []string{"pause", "continue", "rollback"}[rnd.IntN(3)], Order: []string{"stop-first", "start-first"}[rnd.IntN(2)],
		}
		attempts, window := rnd.Uint64N(4), second(60)
		r := swarm.RestartPolicy{Condition: []swarm.RestartPolicyCondition{"any", "any", "on-failure", "none"}[rnd.IntN(4)], MaxAttempts: &attempts, Window: &window}
		placement := &swarm.Placement{}
		if rnd.IntN(4) == 0 {
			placement.Constraints = []string{"node.hostname!=n1"}
		}
		return func(s *swarm.ServiceSpec) {
			s.UpdateConfig, s.RollbackConfig, s.TaskTemplate.RestartPolicy, s.TaskTemplate.Placement = &c, &c, &r, placement
		}
	}
	w.create(12, "v1", published, settings())
	for i := range 100 {
		switch rnd.IntN(12) {
		case 0:
			w.scale(8 + rnd.Uint64N(8))
		case 1, 2:
			image := []string{"v", "v", "flaky", "bad", "done", "stuck"}[rnd.IntN(6)]
			if image == "v" || image == "flaky" {
				image += fmt.Sprint(i)
			}
			w.change(image, settings())
		case 3, 4, 5:
			if all := w.tasks(isRunning); len(all) > 0 {
				w.report(all[rnd.IntN(len(all))].ID, swarm.TaskStateFailed, "killed")
			}
		case 6:
			w.setNode(fmt.Sprint("n", 1+rnd.IntN(5)), func(n *api.Node) {
				n.Status.State = []swarm.NodeState{"ready", "ready", "down"}[rnd.IntN(3)]
			})
		case 7:
			w.setNode(fmt.Sprint("n", 1+rnd.IntN(5)), func(n *api.Node) {
				n.Spec.Availability = []swarm.NodeAvailability{"active", "active", "drain", "pause"}[rnd.IntN(4)]
			})
		case 8:
			w.depose()
			w.lead()
		case 9: // Mark tasks to be moved, as "service rebalance" does.
			w.update(func(tx *store.Tx) error {
				for task := range w.store.View().Tasks.All() {
					if isRunning(task) && rnd.IntN(4) == 0 {
						task = api.Clone(task)
						task.Leave = true
						if err := tx.Put(task); err != nil {
							return err
						}
					}
				}
				return nil
			})
		case 10: // Restore the previous spec, as "service rollback" does.
			w.update(func(tx *store.Tx) error {
				s, _ := tx.Services.Get("web")
				if s.Previous == nil {
					return nil
				}
				if _, ok := tx.Revisions.Get(s.PreviousRevision); !ok {
					return nil
				}
				s = api.Clone(s)
				failed, now := s.Spec, time.Now()
				s.Spec, s.Previous = *s.Previous, &failed
				s.Revision, s.PreviousRevision = s.PreviousRevision, s.Revision
				rollouttest.SetStatus(s, &swarm.UpdateStatus{State: swarm.UpdateStateRollbackStarted, StartedAt: &now}, nil)
				return tx.Put(s)
			})
		case 11:
			limit := []int64{0, 1, 3, 30}[rnd.IntN(4)]
			w.update(func(tx *store.Tx) error {
				c := api.Clone(tx.Cluster())
				c.Spec.Orchestration.TaskHistoryRetentionLimit = &limit
				return tx.Put(c)
			})
		}
		if rnd.IntN(50) == 0 {
			w.wait(orphanAfter)
		}
		w.wait(time.Duration(rnd.IntN([]int{2_000, 20_000}[rnd.IntN(2)])) * time.Millisecond)
	}
}

// TestGrowsInParts checks that when a service's slots are created in several batches, each plan skips the
// slots that are already stable, and no slot is missing at the end.
func TestGrowsInParts(t *testing.T) {
	s := store.New()
	put := func(all ...api.Object) {
		t.Helper()
		if err := s.Update(t.Context(), func(tx *store.Tx) (err error) {
			for _, o := range all {
				err = errors.Join(err, tx.Put(o))
			}
			return err
		}); err != nil {
			t.Fatal(err)
		}
	}
	r := &api.Revision{Meta: api.Meta{ID: "r"}, ServiceID: "web", Number: 1}
	r.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(95))}
	put(readyNode("n1"), r, &api.Service{Meta: api.Meta{ID: "web"}, Spec: r.Spec, Revision: r.ID})
	feed := s.Watch(api.KindNode, api.KindService, api.KindTask)
	defer feed.Close()
	l := newLeaderState(s, zap.NewNop())
	l.atOnce = 10
	leftOut := 0
	for rounds := 0; s.View().Tasks.Len() < 95; rounds++ {
		if rounds > 12 { // One of the planning rounds is used to allocate the service's endpoint.
			t.Fatalf("%d tasks after %d rounds", s.View().Tasks.Len(), rounds)
		}
		v, dirty, all := feed.TakeView()
		if all {
			l.rebuild(v)
		} else {
			l.applyChanges(v, dirty)
		}
		if p := l.plan(v, "web", time.Now()); len(p.slots) > 20 {
			t.Errorf("round %d looks at %d slots", rounds, len(p.slots))
		} else {
			leftOut = max(leftOut, p.settled.count())
		}
		l.round(t.Context(), v, time.Now())
	}
	if leftOut < 70 {
		t.Errorf("at most %d settled slots were left out", leftOut)
	}
	numbers := map[int]bool{}
	for task := range s.View().Tasks.All() {
		numbers[task.Slot] = true
	}
	for n := range 95 {
		if !numbers[n+1] {
			t.Errorf("no slot %d", n+1)
		}
	}
}
