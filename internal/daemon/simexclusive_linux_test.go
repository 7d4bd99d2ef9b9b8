package daemon

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/repeat"
	"github.com/shoal-cluster/shoal/internal/test/sim"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

// TestExclusive runs an exclusive service while managers and nodes are partitioned, paused and killed, their
// clocks are skewed, and an operator changes the service. Two containers of the service must never run at the
// same time, and one container must be running at the end.
func TestExclusive(t *testing.T) {
	// The rarest fault happens in about every second run, so fewer seeds could miss it.
	const seedsToRun, soakSeeds = 14, 44
	all := map[string]int{}
	runs := seeds(t, repeat.Times(1, seedsToRun, soakSeeds), func(t *testing.T, seed uint64, dir string) {
		w := runExclusive(t, seed, dir, true, all)
		if both := w.holders.overlap(); both != "" {
			t.Errorf("%s\n%s", both, strings.Join(w.story, "\n"))
		}
	})
	apart := 0
	for _, name := range partitionsAndPauses {
		apart += all[name]
	}
	t.Logf("%d partitions and pauses: %v", apart, all)
	if runs < seedsToRun || t.Failed() {
		return
	}
	wanted := 20 * runs // A run has 26 on average.
	if runs >= soakSeeds {
		wanted = max(wanted, 1000)
	}
	if apart < wanted {
		t.Errorf("only %d partitions and pauses, want %d", apart, wanted)
	}
	for _, f := range exclusiveFaults {
		if all[f.name] == 0 {
			t.Errorf("no fault %q in all runs", f.name)
		}
	}
	if all[holdersSeen] < 5*runs {
		t.Errorf("only %d containers ran in %d runs", all[holdersSeen], runs)
	}
}

// TestNotExclusive verifies that TestExclusive can detect a violation. Without the label that makes the
// service exclusive, the same faults cause two containers to run at the same time.
func TestNotExclusive(t *testing.T) {
	found := false
	seeds(t, 4, func(t *testing.T, seed uint64, dir string) {
		if !found {
			found = runExclusive(t, seed, dir, false, map[string]int{}).holders.overlap() != ""
		}
	})
	if !found {
		t.Error("the faults are too mild to show anything")
	}
}

// TestRenewalNeedsQuorum checks that a leader stops renewing leases as soon as it is partitioned from the
// other managers, even though it briefly still considers itself the leader.
func TestRenewalNeedsQuorum(t *testing.T) {
	seeds(t, 1, func(t *testing.T, seed uint64, dir string) {
		w, end := exclusiveWorld(t, seed, dir)
		defer end()
		if !(&simOwner{w: w, rng: w.rng, exclusive: true}).recovers() {
			t.Fatal("no task runs")
		}
		leader, holder := w.leader(), w.holders.spans[0]
		renew := func() []string { return leader.alive().m.renewLeases(w.over, holder.on.id, []string{holder.task}) }
		if len(renew()) != 1 {
			t.Error("the lease is not renewed with a quorum")
		}
		w.split([]*simHost{leader})
		if len(renew()) != 0 {
			t.Error("the lease is renewed without a quorum")
		}
	})
}

// exclusiveWorld returns a simulated cluster of three managers and three workers that support leases for
// exclusive tasks.
func exclusiveWorld(t *testing.T, seed uint64, dir string) (_ *simWorld, end func()) {
	over, stop := context.WithCancel(context.Background())
	w := &simWorld{
		t: t, seed: seed, dir: dir, rng: rand.New(rand.NewPCG(seed, 0)),
		net: sim.NewNetwork(seed), history: sim.NewHistory(), hosts: map[string]*simHost{},
		begin: time.Now(), answers: map[string]int{}, faults: map[string]int{}, over: over,
		holders: &simHolders{begin: time.Now()},
	}
	w.found(3)
	w.withWorkers(3)
	return w, func() {
		for _, n := range w.workers {
			n.stop()
			n.engine.Machine().KillWatchdog()
		}
		stop()
		w.end()
	}
}

const holdersSeen = "containers"

func runExclusive(t *testing.T, seed uint64, dir string, exclusive bool, all map[string]int) *simWorld {
	w, end := exclusiveWorld(t, seed, dir)
	defer end()
	o := &simOwner{w: w, rng: rand.New(rand.NewPCG(seed, 1)), exclusive: exclusive}
	ctx, cancel := context.WithCancel(w.over)
	var owner sync.WaitGroup
	owner.Go(func() { o.run(ctx) })
	// Replacing a task takes several seconds, so leave time for a replacement after each burst of faults.
	for range 22 {
		w.trouble(2*time.Second, exclusiveFaults)
		_ = w.sleep(w.over, time.Duration(w.rng.Int64N(int64(6*time.Second))))
		if w.rng.IntN(3) > 0 {
			w.net.Mend()
			w.calm()
		}
	}
	cancel()
	owner.Wait()
	w.heal()
	if !o.recovers() {
		t.Errorf("no task runs 10 minutes after the last fault\n%s\n%s", strings.Join(w.story, "\n"), w.look())
	}
	for f, n := range w.faults {
		all[f] += n
	}
	all[holdersSeen] += len(w.holders.spans)
	all["leaders"] += int(w.terms.Load())
	return w
}

// simHolders records when each container of the exclusive service ran, as if each container held a lock while
// running.
type simHolders struct {
	begin time.Time

	mu    sync.Mutex
	spans []simSpan // periods during which containers ran, ordered by start time
}

type simSpan struct {
	task     string
	on       *simWorker
	from, to time.Duration // start and end of the period; to is 0 while the container is running
}

func (h *simHolders) record(on *simWorker, task string, running bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if running {
		h.spans = append(h.spans, simSpan{task: task, on: on, from: time.Since(h.begin)})
		return
	}
	for i := range h.spans {
		if s := &h.spans[i]; s.task == task && s.to == 0 {
			s.to = time.Since(h.begin)
		}
	}
}

// overlap describes two containers that ran at the same time. It returns "" if no containers overlapped.
func (h *simHolders) overlap() string {
	h.mu.Lock()
	defer h.mu.Unlock()
	for i := 1; i < len(h.spans); i++ {
		if a, b := h.spans[i-1], h.spans[i]; a.to == 0 || a.to > b.from {
			return fmt.Sprintf("task %s started on %s at %s, while %s ran on %s from %s to %s", b.task, b.on.id, b.from, a.task, a.on.id, a.from, a.to)
		}
	}
	return ""
}

// last returns the node on which a container was started most recently, or nil if no container has started yet.
func (h *simHolders) last() *simWorker {
	h.mu.Lock()
	defer h.mu.Unlock()
	if len(h.spans) == 0 {
		return nil
	}
	return h.spans[len(h.spans)-1].on
}

// simOwner is a simulated operator who changes the exclusive service and its nodes. Most of the operator's
// requests fail or have an unknown outcome.
type simOwner struct {
	w         *simWorld
	rng       *rand.Rand
	exclusive bool
}

const ownedService = "db"

func (o *simOwner) run(ctx context.Context) {
	for ctx.Err() == nil {
		o.change(ctx, o.rng.IntN(6))
		_ = o.w.sleep(ctx, time.Duration(o.rng.Int64N(int64(15*time.Second))))
	}
}

func (o *simOwner) spec() swarm.ServiceSpec {
	s := swarm.ServiceSpec{Annotations: swarm.Annotations{Name: ownedService}}
	s.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: fmt.Sprint("good-", o.rng.IntN(100))}
	if o.exclusive {
		s.Labels = map[string]string{api.ExclusiveLabel: "true", api.LeaseLabel: []string{"2s", "2s", "3s", "6s"}[o.rng.IntN(4)]}
	}
	return s
}

// change sends one request of the given kind. For an unknown kind, change only ensures that the service exists.
func (o *simOwner) change(ctx context.Context, kind int) {
	l := o.w.leaderOrAny(o.rng).alive()
	if l == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 3*time.Second)
	defer cancel()
	c := l.m.control
	s, ok := l.m.store.View().Services.One(store.ByName, ownedService)
	switch {
	case !ok:
		_, _ = serviceapi.Create(ctx, c, o.spec(), "")
	case kind == 0:
		o.w.tell("update: %v", serviceapi.Update(ctx, c, s.ID, serviceapi.UpdateRequest{Version: s.Version, Spec: o.spec()}))
	case kind == 1:
		o.w.tell("rollback: %v", serviceapi.Update(ctx, c, s.ID, serviceapi.UpdateRequest{Version: s.Version, Rollback: true}))
	case kind == 2:
		o.w.tell("remove and create: %v", serviceapi.Remove(ctx, c, s.ID))
		_, _ = serviceapi.Create(ctx, c, o.spec(), "")
	case kind == 3:
		o.w.tell("drain: %v", o.drain(ctx, l, o.w.holders.last()))
	case kind == 4:
		o.w.tell("remove a node: %v", o.removeNode(ctx, l, o.w.holders.last()))
	}
}

// drain drains the given worker and makes all other workers active. Workers that were removed from the
// cluster are added again.
func (o *simOwner) drain(ctx context.Context, l *simLife, drained *simWorker) error {
	return l.m.store.Update(ctx, func(tx *store.Tx) error {
		for _, n := range o.w.workers {
			node := &api.Node{Meta: api.Meta{ID: n.id}, Role: swarm.NodeRoleWorker, Addr: simAddr(n.id), Features: api.Features()}
			if known, ok := tx.Nodes.Get(n.id); ok {
				node = api.Clone(known)
			}
			node.Spec.Role, node.Spec.Availability = swarm.NodeRoleWorker, swarm.NodeAvailabilityActive
			if n == drained {
				node.Spec.Availability = swarm.NodeAvailabilityDrain
			}
			if err := tx.Put(node); err != nil {
				return err
			}
		}
		return nil
	})
}

// removeNode removes a node as "node rm --force" does, unless another node has already been removed.
func (o *simOwner) removeNode(ctx context.Context, l *simLife, n *simWorker) error {
	if n == nil || l.m.store.View().Nodes.Len() < len(o.w.order)+len(o.w.workers) {
		return o.drain(ctx, l, nil)
	}
	return l.m.store.Update(ctx, func(tx *store.Tx) error { return tx.Delete(api.KindNode, n.id) })
}

// recovers waits for the service's task to run. It reports whether the task ends up running both in the
// managers' state and on its node.
func (o *simOwner) recovers() bool {
	for end := time.Now().Add(10 * time.Minute); time.Now().Before(end); _ = o.w.sleep(o.w.over, time.Second) {
		l := o.w.leader().alive()
		if l == nil {
			continue
		}
		o.change(o.w.over, -1)
		for t := range l.m.store.View().Tasks.All() {
			for _, n := range o.w.workers {
				if n.id == t.NodeID && t.Expected() && t.Status.State == swarm.TaskStateRunning && n.engine.running()[t.ID] {
					return true
				}
			}
		}
	}
	return false
}
