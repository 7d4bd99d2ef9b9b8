package volume

import (
	"context"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/task"
	"github.com/shoal-cluster/shoal/task/lease"
)

const (
	// daemonStopTime limits the last round if the engine still runs. The daemon is then probably about to start again.
	daemonStopTime = 3 * time.Second
	// engineCheckTime is how long an engine may take to show that it still runs. With systemd's socket activation, a
	// connection to an engine that is stopping is not refused, but waits.
	engineCheckTime = 2 * time.Second
	// enginePoll is how often a stopped engine is checked.
	enginePoll = 500 * time.Millisecond
	// maxStopGrace limits how long a daemon that stops waits for a writer. systemd gives the engine as long.
	maxStopGrace = 90 * time.Second
)

// Host is what the last rounds need from the node's machine. None of it uses the engine.
type Host struct {
	// FindWriters returns the containers that can write to the directories; see the function FindWriters.
	FindWriters func(dirs []string) ([]task.VolumeUser, error)
	Processes   Processes
	// Exits is notified when a container or the engine exits.
	Exits notify.Chan
	// IsShuttingDown reports whether the whole host is stopping.
	IsShuttingDown func(context.Context) bool
	// ExtendStop asks the init system to let the stopping daemon run for this long.
	ExtendStop func(time.Duration)
}

// Processes reaches the processes of containers; see lease.Machine.
type Processes interface {
	Sees(lease.Lease) bool
	Signal(lease.Lease)
	Kill(containerID string) bool
}

// lastRounds has the last round of each stream, for as long as the engine or the daemon is stopped.
type lastRounds struct {
	mu sync.Mutex
	of map[*stream]*lastRound
}

// UntilReplicated sends the last writes of the replicated volumes whenever the engine stops, and when ctx is canceled. It
// returns a context that outlasts ctx until then. Call release when the users of that context have returned.
func (a *Agent) UntilReplicated(ctx context.Context) (longer context.Context, release func()) {
	longer, end := context.WithCancel(context.WithoutCancel(ctx))
	running, stop := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	watcher.Go(func() {
		defer end()
		a.watchEngine(running)
		if longer.Err() == nil {
			a.beforeExit(longer)
		}
	})
	return longer, func() {
		end()
		stop()
		watcher.Wait()
		a.cancelLastRounds()
	}
}

// watchEngine keeps last rounds running while the engine accepts no requests. It does not wait for the engine's exit,
// because another container may take longer to stop than a failover takes to begin.
func (a *Agent) watchEngine(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-a.Host.Exits:
		}
		for !a.streams.isEmpty() && a.isEngineStopped(ctx) && ctx.Err() == nil {
			a.startLastRounds(ctx, true)
			notify.Sleep(ctx, enginePoll)
		}
		if ctx.Err() == nil {
			a.cancelLastRounds()
		}
	}
}

func (a *Agent) isEngineStopped(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, engineCheckTime)
	defer cancel()
	return a.Engine.CheckRunning(ctx) != nil
}

// startLastRounds starts a last round for each stream that has none, and returns all rounds. They outlast ctx.
func (a *Agent) startLastRounds(ctx context.Context, isEngineStopped bool) (rounds []*lastRound) {
	a.last.mu.Lock()
	defer a.last.mu.Unlock()
	for s, release := range a.streams.acquireAll() {
		// While the engine runs, a periodic replica would be out of date again at once.
		isWanted := isEngineStopped || s.isContinuous.Load()
		if a.last.of[s] == nil && isWanted {
			a.last.of[s] = a.startLastRound(context.WithoutCancel(ctx), s, release, isEngineStopped)
		} else {
			release()
		}
	}
	for _, r := range a.last.of {
		rounds = append(rounds, r)
	}
	return rounds
}

func (a *Agent) cancelLastRounds() {
	a.last.mu.Lock()
	defer a.last.mu.Unlock()
	for _, r := range a.last.of {
		r.cancel()
	}
	for _, r := range a.last.of {
		select {
		case <-r.exited:
		case <-time.After(daemonStopTime): // The volume's file system may hang.
		}
	}
	clear(a.last.of)
}

// beforeExit runs when the daemon stops. It ends containers only if the whole host shuts down.
func (a *Agent) beforeExit(ctx context.Context) {
	if a.streams.isEmpty() {
		return
	}
	isShutdown := a.Host.IsShuttingDown(ctx)
	a.Gate.isClosed.Store(isShutdown)
	isEngineStopped := isShutdown || a.isEngineStopped(ctx)
	timeout := daemonStopTime
	if isEngineStopped {
		timeout = maxStopGrace + lastRoundTimeout
		a.Host.ExtendStop(timeout + lastRoundRetryTime)
	} else {
		a.cancelLastRounds()
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	rounds := a.startLastRounds(ctx, isEngineStopped)
	if isEngineStopped {
		a.endWriters(ctx, rounds, isShutdown)
	}
	for _, r := range rounds {
		r.stopWaiting()
	}
	for _, r := range rounds {
		r.wait(ctx)
	}
}

// endWriters gives each writer its grace period to exit. At a shutdown it stops the writers itself, because an engine with
// live-restore leaves them running until the network is down.
func (a *Agent) endWriters(ctx context.Context, rounds []*lastRound, isShutdown bool) {
	writers := map[string]task.VolumeUser{}
	for _, r := range rounds {
		found, _ := r.writers(ctx) // The round reports the error.
		for _, u := range found {
			writers[u.ID] = u
		}
	}
	var stops sync.WaitGroup
	for _, u := range writers {
		stops.Go(func() {
			policy := a.Gate.policyOf(u.ID)
			process := lease.Lease{Container: u.ID, PID: u.PID, Signal: policy.signal}
			awaitExit := func(timeout time.Duration) {
				ctx, cancel := context.WithTimeout(ctx, timeout)
				defer cancel()
				notify.Until(ctx, exitPoll, func() bool { return !a.Host.Processes.Sees(process) })
			}
			if isShutdown {
				a.Log.Info("stopping a writer before the last round", zap.String("container", u.Name))
				a.Host.Processes.Signal(process)
			}
			awaitExit(policy.grace)
			if isShutdown && a.Host.Processes.Kill(u.ID) {
				awaitExit(daemonStopTime)
			}
		})
	}
	stops.Wait()
}

// awaitLastRound returns when a failover need not wait for the last writes to a job's volume replicas any more.
func (a *Agent) awaitLastRound(ctx context.Context, job api.VolumeJob) {
	if a.streams.isEmpty() || !a.isEngineStopped(ctx) {
		return
	}
	rounds := a.startLastRounds(ctx, true)
	a.Host.Exits.Notify() // An engine that hangs reports no exits, and watchEngine must cancel the rounds later.
	ctx, cancel := context.WithTimeout(ctx, lastRoundTimeout)
	defer cancel()
	for _, r := range rounds {
		if r.stream.key == keyOf(job) {
			r.wait(ctx)
		}
	}
}
