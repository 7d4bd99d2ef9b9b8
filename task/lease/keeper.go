package lease

import (
	"context"
	"errors"
	"fmt"
	"sync"

	"go.uber.org/zap"

	"shoal/internal/api"
	"shoal/internal/notify"
)

// Config configures a Keeper.
type Config struct {
	Machine Machine
	// Renew asks the leader to renew leases, and returns the tasks for which it did. It waits for
	// a leader as long as it takes, and fails only when ctx ends.
	Renew func(ctx context.Context, taskIDs []string) (renewed []string, err error)
	Log   *zap.Logger
}

// Keeper has the leases of a node's tasks. Its methods may be called concurrently.
type Keeper struct {
	cfg     Config
	machine Machine
	log     *zap.Logger
	asked   notify.Chan // there is another lease to renew
	granted notify.Chan // there is another one to watch

	mu     sync.Mutex
	leases map[string]Lease    // as the machine has them, by task ID
	wanted map[string]*renewal // by task ID
}

// NewKeeper returns a Keeper. Load must be called before any other method.
func NewKeeper(cfg Config) *Keeper {
	return &Keeper{
		cfg: cfg, machine: cfg.Machine, log: cfg.Log.Named("lease"), asked: notify.NewChan(), granted: notify.NewChan(),
		leases: map[string]Lease{}, wanted: map[string]*renewal{},
	}
}

// Load takes over the leases of the last daemon. Containers whose lease cannot be read have none,
// and are stopped.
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

// Run renews and watches leases until ctx ends, which leaves them to the watchdog process. It
// calls changed for a task whose State has changed by itself.
func (k *Keeper) Run(ctx context.Context, changed func(taskID string)) {
	var wg sync.WaitGroup
	wg.Go(func() { k.renew(ctx, changed) })
	k.watch(ctx, changed)
	wg.Wait()
}

// watch does the work of the watchdog process once more, in case that was killed or hangs, and
// starts it again.
func (k *Keeper) watch(ctx context.Context, changed func(taskID string)) {
	dog, failing := NewWatchdog(k.machine), false
	for {
		next, watching := dog.Round()
		for _, id := range k.giveUpLapsed() {
			k.log.Warn("the lease of an exclusive task has run out; stopping it", zap.String("task", id))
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

// giveUpLapsed stops renewing the leases that have run out, and returns their tasks.
func (k *Keeper) giveUpLapsed() (taskIDs []string) {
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

// State returns what may be done with a task's container.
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

// Keep renews a task's lease from now on.
func (k *Keeper) Keep(taskID string, terms api.LeaseTerms) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.wanted[taskID] == nil && k.state(taskID) != Lapsed {
		k.wanted[taskID] = &renewal{terms: terms}
		k.asked.Notify()
	}
}

// Drop lets a task's lease run out.
func (k *Keeper) Drop(taskID string) {
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.wanted, taskID)
}

// Release ends a task's lease at once. Its container cannot start afterwards, and is killed if an
// earlier daemon's start has succeeded just now.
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

// Admit must succeed before a task's container is started.
func (k *Keeper) Admit(taskID, containerID string) error {
	if err := k.machine.StartWatchdog(); err != nil {
		return fmt.Errorf("start the watchdog of exclusive tasks: %w", err)
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.state(taskID) == Granted {
		l := k.leases[taskID]
		l.Container = containerID
		if err := k.put(taskID, l); err != nil {
			return err
		}
		if err := k.machine.Open(taskID); err != nil {
			return fmt.Errorf("record the task's lease: %w", err)
		}
	}
	// Also after opening: this process may have been paused until the watchdog was done with the lease.
	if k.state(taskID) != Guarded {
		k.machine.Close(taskID)
		return errNoLease
	}
	return nil
}

// Started tells the watchdog where to send the stop signal, and reports whether it could end the
// container.
func (k *Keeper) Started(taskID string, pid int, signal string) bool {
	k.mu.Lock()
	defer k.mu.Unlock()
	l, ok := k.leases[taskID]
	if !ok || l.Container == "" || l.PID == pid {
		return true // nothing new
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
