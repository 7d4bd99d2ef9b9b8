package task

import (
	"context"
	"runtime"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/reconcile"
	"github.com/shoal-cluster/shoal/task/breaker"
	"github.com/shoal-cluster/shoal/task/lease"
)

// redialMin and redialMax bound the delay between attempts to reconnect to the container engine. The delays
// are short because a restarting engine is back within seconds, and task statuses are unknown until the
// worker reconnects.
const (
	redialMin = 100 * time.Millisecond
	redialMax = 2 * time.Second
)

// startsPerCore is the number of concurrent container starts per CPU core. It keeps the cores busy while
// starts wait for the disk and for the kernel to move network interfaces. With two per core, the last starts of a small
// service run alone, and the service takes up to a tenth longer than the same containers started all at once.
const startsPerCore = 4

// Config configures a Worker.
type Config struct {
	Executor Executor

	// Report is called with task status updates, and is never called concurrently. Statuses that change
	// during one call are passed to the next call, with only the newest status of each task. Run waits for
	// Report to return.
	Report func([]api.TaskReport)

	// Leases holds the leases of exclusive tasks. The Worker runs it. If Leases is nil, exclusive tasks never start.
	Leases *lease.Keeper

	// RestoreFiles rewrites the secret and config files of a task's container, which are lost when the host
	// reboots. It is only needed if Resume is used.
	RestoreFiles func(ctx context.Context, s *api.NodeState, a *api.Assignment, containerID string) error

	// RunHook runs a post_start or pre_stop hook in a task's container. It is only needed for tasks with such hooks.
	RunHook func(ctx context.Context, a *api.Assignment, hook api.LifecycleHook) error

	// FindPlainWriter returns a container that is not a task, and that a task's container must wait for because it writes
	// to the given data. If FindPlainWriter is nil, tasks only wait for other tasks.
	FindPlainWriter func(ctx context.Context, containerID string, data []api.TaskVolume) (PlainWriter, error)

	// Booted is the time when the host booted, or zero if unknown. Containers that exited before this time
	// were stopped by the host's shutdown.
	Booted time.Time

	// StateDir is the directory in which the last desired state is saved. "" disables saving.
	StateDir string

	// Starts is the maximum number of containers that are created and started concurrently. 0 means
	// startsPerCore for each CPU core.
	Starts int

	Log *zap.Logger
}

// Worker runs the tasks that the managers assigned to this node as containers in one container engine.
type Worker struct {
	cfg         Config
	log         *zap.Logger
	inbox       *inbox
	statusStore *statusStore
	restored    chan struct{}  // closed when Run has read the saved statuses
	resumed     *api.NodeState // state passed to Resume, which Run consumes
}

// New returns a Worker. Call Run to start the Worker.
func New(cfg Config) *Worker {
	if cfg.Starts <= 0 {
		cfg.Starts = startsPerCore * runtime.NumCPU()
	}
	if cfg.Log == nil {
		cfg.Log = zap.NewNop()
	}
	return &Worker{cfg: cfg, log: cfg.Log.Named("task"), inbox: newInbox(), statusStore: newStatusStore(), restored: make(chan struct{})}
}

// Set gives the worker the node's complete desired state, as received from the managers. It may be called at
// any time, even before Run. Each call replaces the state of earlier calls.
func (w *Worker) Set(s *api.NodeState) {
	w.inbox.put(func(m *messages) { m.state = s })
}

// Online tells the worker whether a manager is connected to this node. It may be called at any time, even
// before Run. While no manager is connected, the worker restarts containers itself; see offline.go. Until the
// first call of Online, the worker leaves restarts to the managers.
func (w *Worker) Online(yes bool) {
	w.inbox.put(func(m *messages) { m.online = &yes })
}

// Resume gives the worker, after a host reboot, the saved state of the tasks that stay assigned to this node.
// It must be called before Run. The worker restarts the containers of these tasks. Other tasks have probably
// been replaced, so they wait for the managers or for ResumeAll.
func (w *Worker) Resume(s *api.NodeState) { w.resumed = s }

// ResumeAll restarts the containers of a saved state's tasks, unless the managers have sent a state. held has the reasons
// why other tasks must not start, by task ID. These tasks fail with that reason.
func (w *Worker) ResumeAll(s *api.NodeState, held map[string]string) {
	w.inbox.put(func(m *messages) { m.resume = &resumption{s, held} })
}

// Run runs the worker until ctx is canceled. It does not stop or remove containers when it returns, and the
// next Worker adopts the existing containers.
func (w *Worker) Run(ctx context.Context) error {
	ctx = breaker.Bypass(ctx) // No client waits for the worker, and its work goes on the moment that a hung engine recovers.
	l := newLoop(ctx, w)
	l.restore(w.load())
	close(w.restored)
	l.resume(w.resumed)
	w.resumed = nil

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

// watch subscribes to the container engine's event stream, and reconnects when the connection is lost.
func (w *Worker) watch(ctx context.Context) {
	backoff := reconcile.Backoff{Min: redialMin, Max: redialMax}
	away := false
	for range backoff.Attempts(ctx) {
		err := w.cfg.Executor.Watch(ctx,
			func() {
				if away {
					w.log.Info("the engine is back")
				}
				backoff.Reset()
				away = false
				w.inbox.link(true)
			},
			w.inbox.hint)
		w.inbox.link(false)
		if ctx.Err() == nil && !away {
			away = true
			w.log.Warn("the engine does not answer; tasks keep their last known status", zap.Error(err))
		}
	}
}
