package daemon

import (
	"context"
	"fmt"
	"slices"
	"time"

	"go.uber.org/zap"

	"shoal/task"
	"shoal/task/lease"
)

// exclusiveFaults are the faults of managers, and those of the node that runs an exclusive task.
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
			_ = w.sleep(context.Background(), 3*time.Second) // its replacement may come here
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

// partitionsAndPauses are the faults of these kinds among them.
var partitionsAndPauses = []string{
	"cut the leader off", "cut a minority off", "leader in the minority", "one-way", "bridge", "pause the leader", "pause any",
	"node cut off", "daemon paused", "answers delayed", "engine paused", "watchdog killed, node cut off", "a start hangs, node cut off",
}

// onHolder returns a fault of the node whose container started last. It lasts up to twice as long as the
// longest lease.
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

// Parts of a node that can be paused, after its ID. That alone is its daemon.
const (
	answersOf = "/answers" // of the leader about leases
	engineOf  = "/engine"
	startsOf  = "/starts" // those that the engine has been asked for
)

func (n *simWorker) pauseFor(part string, d time.Duration) {
	n.w.net.Pause(part)
	_ = n.w.sleep(context.Background(), d)
	n.w.net.Resume(part)
}

// gate waits while the node's daemon, or another of its parts, is paused.
func (n *simWorker) gate(ctx context.Context, part string) error {
	if err := n.w.net.Gate(ctx, n.id+part); err != nil {
		return err
	}
	return n.w.net.Gate(ctx, n.id)
}

// withLeases gives a worker what exclusive tasks need, with the places where it can be paused.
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

// pausableMachine keeps a paused daemon from doing the work of the watchdog.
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

// Start is carried out however late that is, also if the daemon has ended by then.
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
