package volumes_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/backups"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/volumes"
)

// world is a cluster that runs in simulated time. The store, the orchestrator, the volume Controller and the
// API operations are real. The nodes and their data are simulated, and fail the test when data is at risk.
type world struct {
	*controltest.World
	t            *testing.T
	ctx          context.Context
	orchestrator *orchestrator.Orchestrator
	stopLeader   func()
	running      sync.WaitGroup // the goroutines of the simulated nodes
	record       record

	// mu guards the following fields and the simulated nodes. It is never held while simulated time advances.
	mu      sync.Mutex
	nodes   map[string]*node // keyed by node ID, which is also the node's name
	latest  map[string]*write
	written int
	// destroyed holds the data that injected faults have deleted, keyed by volume name.
	destroyed map[string][]*write
	// wasRestored is set once the cluster has been restored from a backup.
	wasRestored bool
	// leaderless is set while the nodes receive no state from a leader.
	leaderless bool
	backups    map[string][]backup // by volume
	// fault is called before each volume job and again after the job has taken effect. If it returns an
	// error, the job fails with that error.
	fault func(nodeID string, job api.VolumeJob, done bool) error
	// forced lists the IDs of the failovers that a user has forced.
	forced []string
	// replicationProblem is the problem that successful jobs of continuous replication report.
	replicationProblem string
}

// simulate runs a test on a cluster with the nodes n1, n2 and so on, and then checks that the cluster reaches
// a stable state.
func simulate(t *testing.T, nodes int, test func(w *world)) {
	t.Helper()
	simulateSeed(t, 1, nodes, test)
}

func simulateSeed(t *testing.T, seed uint64, nodes int, test func(w *world)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		w := &world{World: controltest.New(t), t: t, ctx: ctx, nodes: map[string]*node{}, latest: map[string]*write{}, backups: map[string][]backup{}, destroyed: map[string][]*write{}}
		w.record = record{began: time.Now(), rng: rand.New(rand.NewPCG(seed, 0)), setBack: map[string]bool{}}
		w.Volumes = w
		w.Observer = w.record.observe
		w.edit(func(tx *store.Tx) error { return tx.Delete(api.KindNode, "node1") })
		for i := range nodes {
			n := newNode(w, fmt.Sprint("n", i+1))
			w.nodes[n.id] = n
			w.Put(n.object())
		}
		w.Store.Connect(&slowLog{w: w, index: w.View().Index})
		w.orchestrator = orchestrator.New(orchestrator.Config{Store: w.Store, Log: zap.NewNop()})
		for _, n := range w.nodes {
			w.running.Go(func() { n.run(ctx) })
		}
		w.lead()
		defer func() {
			w.stopLeader()
			cancel()
			w.running.Wait()
			time.Sleep(time.Second) // let the last raft log entries commit
			if t.Failed() {
				t.Log("\n" + strings.Join(w.record.lines, "\n"))
			}
		}()
		test(w)
	})
}

// slowLog commits entries with a delay, as raft does, so that plans can be outdated by the time they are committed.
type slowLog struct {
	w     *world
	mu    sync.Mutex
	index uint64
}

func (l *slowLog) Apply(_ context.Context, data []byte) error {
	time.Sleep(l.w.about(10 * time.Millisecond))
	l.mu.Lock()
	defer l.mu.Unlock()
	l.index++
	return l.w.Store.Apply(l.index, data)
}

// lead starts a new leader, and stops the previous leader if there is one.
func (w *world) lead() {
	if w.stopLeader != nil {
		w.stopLeader()
		w.record.note("new leader")
	}
	ctx, cancel := context.WithCancel(w.ctx)
	var parts sync.WaitGroup
	parts.Go(func() { _ = w.orchestrator.Run(ctx) })
	parts.Go(func() { _ = volumes.New(w.Store, w, zap.NewNop()).Run(ctx) })
	parts.Go(func() { _ = backups.Feature(nil, "", nil).Jobs[0].Run(ctx, w.Control) })
	w.stopLeader = func() { cancel(); parts.Wait() }
}

func (w *world) edit(change func(*store.Tx) error) {
	if err := w.Store.Update(w.ctx, change); err != nil && w.ctx.Err() == nil {
		w.t.Errorf("write to the store: %v", err)
	}
}

func (w *world) editNode(id string, change func(*api.Node)) {
	w.edit(func(tx *store.Tx) error {
		n, ok := tx.Nodes.Get(id)
		if !ok {
			return nil
		}
		n = api.Clone(n)
		change(n)
		return tx.Put(n)
	})
}

func (w *world) locked(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

// about returns a random duration between 0.5 and 1.5 times d.
func (w *world) about(d time.Duration) time.Duration {
	return d/2 + time.Duration(w.record.intN(int(d)))
}

func (w *world) take(ctx context.Context, d time.Duration) bool { return notify.Sleep(ctx, w.about(d)) }

// until polls check until it returns "". check returns a description of the unmet condition. The test fails
// after half an hour.
func (w *world) until(check func() string) {
	w.t.Helper()
	began := time.Now()
	for missing := check(); missing != ""; missing = check() {
		if w.t.Failed() || time.Since(began) > 30*time.Minute {
			w.t.Fatalf("after %s: %s", time.Since(began).Round(time.Second), missing)
		}
		time.Sleep(20*time.Millisecond + time.Since(began)/50)
	}
}

func (w *world) await(what string, holds func() bool) {
	w.t.Helper()
	w.until(func() string {
		if holds() {
			return ""
		}
		return "not so: " + what
	})
}

func (w *world) must(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

// record holds the event history of a simulated cluster and its random number generator. The store calls
// record's methods while it holds its own lock.
type record struct {
	mu    sync.Mutex
	began time.Time
	rng   *rand.Rand
	lines []string
	// setBack has an entry for each volume whose data was ever replaced by a failover, a restore or a user.
	// The value is true until a task has started with the replaced data.
	setBack map[string]bool
	// blind is set once the cluster has been restored while some nodes were unreachable. Tasks may then start
	// with outdated data, because no reachable node knows about newer data.
	blind atomic.Bool
}

func (r *record) intN(n int) int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.rng.IntN(n)
}

func (r *record) note(format string, args ...any) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lines = append(r.lines, fmt.Sprintf("%8.2f ", time.Since(r.began).Seconds())+fmt.Sprintf(format, args...))
}

// has reports whether any line of the event history contains text.
func (r *record) has(text string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.ContainsFunc(r.lines, func(line string) bool { return strings.Contains(line, text) })
}

func (r *record) allowEarlier(volume string, allow bool) (was, ever bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if was, ever = r.setBack[volume]; ever || allow {
		r.setBack[volume] = allow
	}
	return was, ever
}

func (r *record) wasSetBack(volume string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, ever := r.setBack[volume]
	return ever
}

func (r *record) observe(_ time.Time, _, now api.Object) {
	switch o := now.(type) {
	case *api.Task:
		r.note("  task %.4s of %.4s.%d on %q: %s, wanted %s %s", o.ID, o.ServiceID, o.Slot, o.NodeID, o.Status.State, o.DesiredState, o.Status.Err)
	case *api.Volume:
		text := fmt.Sprintf("volume %s %s home=%s created=%t fresh=%t %s", o.Name, o.State, o.Home, o.Created, o.Fresh, o.Problem)
		text += fmt.Sprintf(" data=%d.%.3s identified=%t unverified=%t %s", o.Data.Generation, o.Data.ID, o.Identified, o.Unverified, o.Lost)
		for _, c := range o.Copies {
			text += fmt.Sprintf(" copy(%s complete=%t unwanted=%t)", c.NodeID, !c.At.IsZero(), c.Unwanted)
		}
		for _, h := range o.Former {
			text += fmt.Sprintf(" former(%s moved=%t %s)", h.NodeID, h.Moved, h.Aside)
		}
		if o.Unverified && r.blind.Load() {
			r.allowEarlier(o.Name, true)
		}
		if op := o.Operation; op != nil {
			text += fmt.Sprintf(" %s(%s, %s to %s)", op.Kind, op.Phase, op.From, op.To)
			if op.Phase == api.PhaseArriving && slices.Contains([]api.OperationKind{api.OperationFailover, api.OperationRestore}, op.Kind) {
				r.allowEarlier(o.Name, true)
			}
		} else if o.Outcome != nil && time.Since(o.Outcome.At) < time.Second {
			text += " outcome: " + o.Outcome.Text
		}
		r.note("%s", text)
	}
}
