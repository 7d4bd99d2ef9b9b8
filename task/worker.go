package task

import (
	"context"
	"runtime"
	"sync"
	"time"

	"go.uber.org/zap"

	"shoal/internal/api"
	"shoal/internal/notify"
	"shoal/task/lease"
)

// redialMin and redialMax bound the delay before the next attempt to connect to the
// engine. An engine that restarts is back within seconds, and the statuses of its tasks
// are unknown until then.
const (
	redialMin = 100 * time.Millisecond
	redialMax = 2 * time.Second
)

// startsPerCore keeps the cores busy while starts spend part of their time waiting for
// the disk and for the kernel to move interfaces. Measured with six tasks on two cores,
// compared with starting all six at once: two starts at a time took 1.13 times as long,
// four 1.00 times, and more than four gained nothing.
const startsPerCore = 2

// Config configures a Worker.
type Config struct {
	Executor Executor

	// Report receives task statuses, and is never called concurrently: what changes
	// during one call goes into the next, with only the newest status of each task. Run
	// waits for it to return.
	Report func([]api.TaskReport)

	// Leases has those of exclusive tasks, and is run by the Worker. Without it, they never start.
	Leases *lease.Keeper

	// RestoreFiles writes the secrets and configs of a task's container again, which a start of the
	// host has lost. Only Resume needs it.
	RestoreFiles func(ctx context.Context, s *api.NodeState, a *api.Assignment, containerID string) error

	// Booted is when the host booted: containers that ended before were stopped with
	// it. Zero if unknown.
	Booted time.Time

	// StateDir is where the last desired state is saved; "" disables that.
	StateDir string

	// Starts is how many containers are created and started at once; 0 means
	// startsPerCore for each core.
	Starts int

	Log *zap.Logger
}

// Worker makes one engine run the tasks that the managers assigned to this node.
type Worker struct {
	cfg         Config
	log         *zap.Logger
	inbox       *inbox
	statusStore *statusStore
	resumed     *api.NodeState // see Resume; Run takes it
}

// New returns a Worker; Run starts it.
func New(cfg Config) *Worker {
	if cfg.Starts <= 0 {
		cfg.Starts = startsPerCore * runtime.NumCPU()
	}
	if cfg.Log == nil {
		cfg.Log = zap.NewNop()
	}
	return &Worker{cfg: cfg, log: cfg.Log.Named("task"), inbox: newInbox(), statusStore: newStatusStore()}
}

// Set passes the complete desired state from the managers. It may be called at any
// time, also before Run. The newest call wins.
func (w *Worker) Set(s *api.NodeState) {
	w.inbox.put(func(m *messages) { m.state = s })
}

// Online sets whether a manager is connected to this node. It may be called at any
// time, also before Run. While none is, the worker restarts containers itself, see
// offline.go. Until the first call it leaves them to the managers.
func (w *Worker) Online(yes bool) {
	w.inbox.put(func(m *messages) { m.online = &yes })
}

// Resume passes what the node kept of its tasks that stay, after a reboot. It must be called before
// Run. Their containers are started again. The others have probably been replaced, and are not.
func (w *Worker) Resume(s *api.NodeState) { w.resumed = s }

// Run works until ctx ends. It leaves every container as it is: the next Run adopts
// them.
func (w *Worker) Run(ctx context.Context) error {
	l := newLoop(ctx, w)
	l.restore(w.load())
	l.resume()

	var wg sync.WaitGroup
	if leases := w.cfg.Leases; leases != nil {
		leases.Load()
		wg.Go(func() { leases.Run(ctx, w.inbox.hint) })
	}
	wg.Go(func() { w.watch(ctx) })
	wg.Go(func() { w.statusStore.reportTo(ctx, w.cfg.Report) })
	wg.Go(func() { w.save(ctx) })
	l.run(ctx)
	wg.Wait()
	return nil
}

// watch keeps a connection to the engine's events.
func (w *Worker) watch(ctx context.Context) {
	wait, away := redialMin, false
	for {
		err := w.cfg.Executor.Watch(ctx,
			func() {
				if away {
					w.log.Info("the engine is back")
				}
				wait, away = redialMin, false
				w.inbox.link(true)
			},
			w.inbox.hint)
		w.inbox.link(false)
		if ctx.Err() == nil && !away {
			away = true
			w.log.Warn("the engine does not answer; tasks keep their last known status", zap.Error(err))
		}
		if !notify.Sleep(ctx, wait) {
			return
		}
		wait = min(2*wait, redialMax)
	}
}
