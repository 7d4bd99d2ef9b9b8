package lease

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
)

// Config configures a Keeper.
type Config struct {
	Machine Machine
	// Renew asks the leader to renew the leases of tasks, and returns the IDs of the tasks whose leases were
	// renewed. It waits indefinitely for a leader, and fails only when ctx is canceled.
	Renew func(ctx context.Context, taskIDs []string) (renewed []string, err error)
	Log   *zap.Logger
}

// Keeper holds and renews the leases of a node's exclusive tasks. Its methods may be called concurrently.
type Keeper struct {
	cfg     Config
	machine Machine
	log     *zap.Logger
	asked   notify.Chan // notified when there is a new lease to renew
	granted notify.Chan // notified when there is a new lease to watch for expiry

	mu     sync.Mutex
	leases map[string]Lease    // copy of the leases stored on the machine, keyed by task ID
	wanted map[string]*renewal // by task ID
}

// NewKeeper returns a Keeper. Load must be called before any other method.
func NewKeeper(cfg Config) *Keeper {
	return &Keeper{
		cfg: cfg, machine: cfg.Machine, log: cfg.Log.Named("lease"), asked: notify.NewChan(), granted: notify.NewChan(),
		leases: map[string]Lease{}, wanted: map[string]*renewal{},
	}
}

// Load takes over the leases that the previous run of the daemon stored. A container whose lease cannot be
// read counts as having no lease and is stopped.
func (k *Keeper) Load() {
	leases, err := k.machine.Leases()
	if err != nil {
		k.log.Error("cannot read the leases of exclusive tasks", zap.Error(err))
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	for id, l := range leases {
		k.leases[id] = l
	}
}

// Run renews leases and watches them for expiry until ctx is canceled. After that, only the watchdog process
// watches the leases. Run calls changed when the State of a task's lease changes because the lease was
// granted or has expired.
func (k *Keeper) Run(ctx context.Context, changed func(taskID string)) {
	var wg sync.WaitGroup
	wg.Go(func() { k.renew(ctx, changed) })
	k.watch(ctx, changed)
	wg.Wait()
}

// watch runs the lease watchdog inside the daemon as a backup, in case the separate watchdog process was
// killed or hangs. It also restarts the watchdog process.
func (k *Keeper) watch(ctx context.Context, changed func(taskID string)) {
	dog, failing := NewWatchdog(k.machine), false
	for {
		next, watching := dog.Round()
		for _, id := range k.dropExpired() {
			k.log.Warn("the lease of an exclusive task has expired; stopping the task", zap.String("task", id))
			changed(id)
		}
		if !watching {
			select {
			case <-k.granted:
				continue
			case <-ctx.Done():
				return
			}
		}
		err := k.machine.StartWatchdog()
		if err != nil && !failing {
			k.log.Error("cannot start the watchdog; exclusive tasks would outlive their leases if this daemon ended", zap.Error(err))
		}
		failing = err != nil
		if !notify.Sleep(ctx, next-k.machine.Now()) {
			return
		}
	}
}

// dropExpired stops renewing expired leases, and returns the IDs of their tasks.
func (k *Keeper) dropExpired() (taskIDs []string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	for id := range k.wanted {
		if k.state(id) == Lapsed {
			delete(k.wanted, id)
			taskIDs = append(taskIDs, id)
		}
	}
	return taskIDs
}

// State returns the state of a task's lease, which determines whether the task's container may start or run.
func (k *Keeper) State(taskID string) State {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.state(taskID)
}

func (k *Keeper) state(taskID string) State {
	l, ok := k.leases[taskID]
	if !ok {
		return None
	}
	return l.state(k.machine.IsOpen(taskID), k.machine.Now())
}

// Keep starts renewing a task's lease periodically.
func (k *Keeper) Keep(taskID string, terms api.LeaseTerms) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.wanted[taskID] == nil && k.state(taskID) != Lapsed {
		k.wanted[taskID] = &renewal{terms: terms}
		k.asked.Notify()
	}
}

// Drop stops renewing a task's lease, so that the lease expires.
func (k *Keeper) Drop(taskID string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.wanted, taskID)
}

// Release ends a task's lease immediately. The task's container cannot start afterwards. If a start requested
// by a previous run of the daemon has just succeeded, the container is killed.
func (k *Keeper) Release(taskID string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.wanted, taskID)
	if l, ok := k.leases[taskID]; ok && end(k.machine, taskID, l) {
		k.machine.Remove(taskID)
		delete(k.leases, taskID)
	}
}

var errNoLease = errors.New("the task has no lease")

// Admit registers the container of an exclusive task with the lease watchdog, and creates the file without
// which the container cannot start (the task's gate). It must succeed before the container is started.
// A later call replaces the container, which must have exited: pre_start hooks use the task's lease one after another.
func (k *Keeper) Admit(taskID, containerID string) error {
	if err := k.machine.StartWatchdog(); err != nil {
		return fmt.Errorf("start the watchdog of exclusive tasks: %w", err)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	l, was := k.leases[taskID], k.state(taskID)
	if was == Granted || was == Guarded && l.Container != containerID {
		if err := k.put(taskID, Lease{Stop: l.Stop, Kill: l.Kill, Container: containerID}); err != nil {
			return err
		}
	}
	if was == Granted {
		if err := k.machine.Open(taskID); err != nil {
			return fmt.Errorf("record the task's lease: %w", err)
		}
	}
	// Check the lease again after allowing the container to start (opening its gate). This process may have
	// been paused for so long that the watchdog has already finished handling the expired lease.
	if k.state(taskID) != Guarded {
		k.machine.Close(taskID)
		return errNoLease
	}
	return nil
}

// Started records the PID and stop signal of a started container for the lease watchdog. It reports whether
// the watchdog can see that process and could therefore stop the container.
func (k *Keeper) Started(taskID string, pid int, signal string) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	l, ok := k.leases[taskID]
	if !ok || l.Container == "" || l.PID == pid {
		return true // there is nothing new to record
	}
	l.PID, l.Signal = pid, signal
	if !k.machine.Sees(l) {
		return false
	}
	if err := k.put(taskID, l); err != nil {
		k.log.Error("an exclusive task would be killed without its stop signal", zap.String("task", taskID), zap.Error(err))
	}
	return true
}

func (k *Keeper) put(taskID string, l Lease) error {
	if err := k.machine.Put(taskID, l); err != nil {
		return fmt.Errorf("record the task's lease: %w", err)
	}
	k.leases[taskID] = l
	return nil
}
