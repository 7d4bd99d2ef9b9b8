package daemon

import (
	"context"
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/task"
	"github.com/shoal-cluster/shoal/task/lease"
)

// exclusiveFaults lists the manager faults plus the faults of the node that runs an exclusive task.
var exclusiveFaults = append(slices.Clone(simFaults),
	onHolder("node cut off", 14, (*simWorker).unplug),
	onHolder("daemon paused", 10, func(n *simWorker, d time.Duration) { n.pauseFor(n.id, d) }),
	onHolder("answers delayed", 8, func(n *simWorker, d time.Duration) {
		n.pauseFor(n.id+answersOf, d/4)
		n.unplug(d)
	}),
	onHolder("engine paused", 6, func(n *simWorker, d time.Duration) { n.pauseFor(n.id+engineOf, d) }),
	onHolder("daemon killed", 8, func(n *simWorker, d time.Duration) {
		n.stop()
		_ = n.w.sleep(context.Background(), d)
		n.start()
	}),
	onHolder("watchdog killed, node cut off", 4, func(n *simWorker, d time.Duration) {
		n.engine.Machine().KillWatchdog()
		n.unplug(d)
	}),
	onHolder("node lost", 4, (*simWorker).crash),
	onHolder("a container dies", 4, func(n *simWorker, _ time.Duration) { n.engine.endAll() }),
	simFault{"a start hangs, node cut off", 6, func(w *simWorld) string {
		return w.onWorker(func(n *simWorker, d time.Duration) {
			w.net.Pause(n.id + startsOf)
			if holder := w.holders.last(); holder != nil {
				holder.engine.endAll()
			}
			_ = w.sleep(context.Background(), 3*time.Second) // The replacement task may be scheduled on this node in the meantime.
			n.unplug(d)
			w.net.Resume(n.id + startsOf)
		})
	}},
	simFault{"clock drifts", 8, func(w *simWorld) string {
		n, rate := w.workers[w.rng.IntN(len(w.workers))], []float64{1 / 1.1, 1.1}[w.rng.IntN(2)]
		n.engine.Machine().SetRate(rate)
		return fmt.Sprintf("%s at %.2f", n.id, rate)
	}},
)

// partitionsAndPauses names the faults in exclusiveFaults that are network partitions or process pauses.
var partitionsAndPauses = []string{
	"cut the leader off", "cut a minority off", "leader in the minority", "one-way", "bridge", "pause the leader", "pause any",
	"node cut off", "daemon paused", "answers delayed", "engine paused", "watchdog killed, node cut off", "a start hangs, node cut off",
}

// onHolder returns a fault that affects the node whose container started most recently. The fault lasts up to
// twice as long as the longest lease.
func onHolder(name string, weight int, do func(n *simWorker, d time.Duration)) simFault {
	return simFault{name, weight, func(w *simWorld) string {
		n, d := w.holders.last(), time.Duration(w.rng.Int64N(int64(20*time.Second)))
		if n == nil || n.busy.Swap(true) {
			return ""
		}
		w.returning.Go(func() {
			defer n.busy.Store(false)
			do(n, d)
		})
		return fmt.Sprintf("%s, for %s", n.id, d)
	}}
}

// Suffixes that are appended to a node ID to name a component of the node that can be paused. The node ID
// without a suffix names the node's daemon.
const (
	answersOf = "/answers" // the leader's responses to lease renewals
	engineOf  = "/engine"
	startsOf  = "/starts" // container starts that were already requested from the engine
)

func (n *simWorker) pauseFor(part string, d time.Duration) {
	n.w.net.Pause(part)
	_ = n.w.sleep(context.Background(), d)
	n.w.net.Resume(part)
}

// gate blocks while the node's daemon or the given component of the node is paused.
func (n *simWorker) gate(ctx context.Context, part string) error {
	if err := n.w.net.Gate(ctx, n.id+part); err != nil {
		return err
	}
	return n.w.net.Gate(ctx, n.id)
}

// withLeases configures a simulated worker with the leases that exclusive tasks need, and adds the points at
// which the worker can be paused.
func (n *simWorker) withLeases(ctx context.Context, c *task.Config, renew func(context.Context, []string) ([]string, error)) {
	c.Executor = pausableEngine{n.engine, n}
	c.Leases = lease.NewKeeper(lease.Config{
		Machine: pausableMachine{n.engine.Machine(), func() { _ = n.gate(ctx, "") }}, Log: zap.NewNop(),
		Renew: func(ctx context.Context, taskIDs []string) ([]string, error) {
			renewed, err := renew(ctx, taskIDs)
			if err != nil {
				return nil, err
			}
			return renewed, n.gate(ctx, answersOf)
		},
	})
}

// pausableMachine blocks lease operations while the daemon is paused, so that a paused daemon cannot do the
// watchdog's job.
type pausableMachine struct {
	lease.Machine
	gate func()
}

func (m pausableMachine) Leases() (map[string]lease.Lease, error) {
	m.gate()
	return m.Machine.Leases()
}

type pausableEngine struct {
	*simEngine
	n *simWorker
}

// Start starts the container no matter how long the engine delays the request, even if the daemon has exited by then.
func (e pausableEngine) Start(ctx context.Context, id string) error {
	done, over := make(chan error, 1), e.w.over
	e.w.rest.Go(func() {
		_ = e.w.net.Gate(over, e.n.id+startsOf)
		_ = e.w.net.Gate(over, e.n.id+engineOf)
		done <- e.simEngine.Start(over, id)
	})
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (e pausableEngine) Stop(ctx context.Context, id string) error {
	if err := e.n.gate(ctx, engineOf); err != nil {
		return err
	}
	return e.simEngine.Stop(ctx, id)
}

func (e pausableEngine) Inspect(ctx context.Context, id string) (*task.Container, error) {
	if err := e.n.gate(ctx, engineOf); err != nil {
		return nil, err
	}
	return e.simEngine.Inspect(ctx, id)
}
