package stay

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"maps"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"shoal/cluster/api"
	"shoal/cluster/lib/notify"
)

const (
	// resumeAfter is how long a node waits for the managers after a reboot before it applies its saved state.
	// The wait ends before the worker restarts containers, so that their networks exist by then.
	resumeAfter = 3 * time.Second
	// writePause is the minimum time between two checks of whether the state must be saved.
	writePause = 2 * time.Second
)

// Config configures a Keeper.
type Config struct {
	Disk Disk
	// Certificate asks the leader for the certificate of a domain. lasting is false if the certificate is
	// temporary and may be replaced by a better one at any moment. The error is errdefs.ErrUnavailable if no
	// leader has answered.
	Certificate func(ctx context.Context, name string) (c Certificate, lasting bool, err error)
	Log         *zap.Logger
}

// Keeper keeps the node's saved state file up to date, and applies the saved state after a reboot.
type Keeper struct {
	cfg     Config
	log     *zap.Logger
	changed notify.Chan

	mu    sync.Mutex     // held while the saved state is being applied
	state *api.NodeState // the last state from the managers; nil until the first state arrives

	resumed atomic.Bool // true while the node runs on the state saved on disk instead of a state from the managers; see Resumed

	certsMu sync.Mutex
	certs   map[string]Certificate

	// Only Load and Run use the following fields.
	loaded    *api.NodeState
	questions map[string]*certificateRequest
	written   [sha256.Size]byte // hash of the record that is on disk
	removed   bool              // no state file is on disk
	failing   bool
}

// New returns a Keeper; Run starts it.
func New(cfg Config) *Keeper {
	return &Keeper{cfg: cfg, log: cfg.Log.Named("stay"), changed: notify.NewChan(), certs: map[string]Certificate{}, questions: map[string]*certificateRequest{}}
}

// Set passes a new state from the managers to the Keeper. It does no I/O. After Set returns, the saved state
// from disk is not being applied and never will be.
func (k *Keeper) Set(s *api.NodeState) {
	k.mu.Lock()
	k.state = s
	k.resumed.Store(false)
	k.mu.Unlock()
	k.changed.Notify()
}

// Resumed reports whether the node is running on the state saved on disk instead of a state from the managers.
func (k *Keeper) Resumed() bool { return k.resumed.Load() }

func (k *Keeper) current() *api.NodeState {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.state
}

// Run keeps the state file up to date until ctx is canceled. It first calls apply with the saved state that
// Load read, unless the managers send a state in time.
func (k *Keeper) Run(ctx context.Context, apply func(context.Context, *api.NodeState)) error {
	if kept := k.loaded; kept != nil {
		k.loaded = nil
		k.resume(ctx, kept, apply)
	}
	var due <-chan time.Time
	for ctx.Err() == nil {
		select {
		case <-k.changed:
		case <-due:
		case <-ctx.Done():
			continue
		}
		if due = nil; k.save() || k.failing {
			due = time.After(k.refreshAndSave(ctx))
		}
		notify.Sleep(ctx, writePause)
	}
	k.save() // Save one last time, because the host may be shutting down.
	return ctx.Err()
}

// Load reads the state file. It returns the saved state if the managers have not sent a state since the host
// booted, and nil otherwise. It must be called before Run.
func (k *Keeper) Load() *api.NodeState {
	r, err := k.cfg.Disk.read()
	if r != nil {
		k.certsMu.Lock()
		maps.Copy(k.certs, r.Certificates)
		k.certsMu.Unlock()
	}
	switch {
	case k.cfg.Disk.marked(): // Ignore read errors in this case: a change of the node's role also makes the file unreadable.
	case err != nil:
		k.log.Warn("cannot read the saved cluster state; waiting for the managers", zap.String("file", k.cfg.Disk.Path), zap.Error(err))
	case r != nil:
		k.loaded = r.State
	}
	return k.loaded
}

// resume applies the state saved on disk, unless the managers send a state first.
func (k *Keeper) resume(ctx context.Context, kept *api.NodeState, apply func(context.Context, *api.NodeState)) {
	select {
	case <-ctx.Done():
		return
	case <-k.changed:
		k.changed.Notify() // Put the notification back, so that Run sees it.
		return
	case <-time.After(resumeAfter):
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.state == nil {
		k.log.Warn("no manager is reachable; serving the tasks with shoal.stay from the saved cluster state", zap.Int("tasks", len(kept.Tasks)))
		k.resumed.Store(true)
		apply(ctx, kept)
	}
}

// refreshAndSave fetches the certificates that are due, saves them to the state file, and returns the time
// until the next refresh.
func (k *Keeper) refreshAndSave(ctx context.Context) time.Duration {
	before := k.certificates()
	next := k.refresh(ctx)
	if !maps.Equal(before, k.certificates()) {
		k.save()
	}
	if k.failing {
		return min(next, retryMin)
	}
	return next
}

func (k *Keeper) certificates() map[string]Certificate {
	k.certsMu.Lock()
	defer k.certsMu.Unlock()
	return maps.Clone(k.certs)
}

// save updates or removes the state file to match the last state from the managers. It reports whether the
// node needs a saved state.
func (k *Keeper) save() (keeps bool) {
	s := k.current()
	if s == nil {
		return false
	}
	var err error
	if s = Select(s); s != nil {
		err = k.write(s)
	} else if !k.removed {
		k.setDomains(nil)
		err = k.cfg.Disk.remove()
		k.removed, k.written = err == nil, [sha256.Size]byte{}
	}
	if err != nil && !k.failing {
		k.log.Error("cannot update the saved cluster state; a reboot without managers would use an outdated state, or none", zap.Error(err))
	}
	k.failing = err != nil
	return s != nil
}

func (k *Keeper) write(s *api.NodeState) error {
	k.removed = false
	k.setDomains(hosts(s))
	if err := k.cfg.Disk.mark(); err != nil {
		return err
	}
	plain, err := json.Marshal(record{State: s, Certificates: k.certificates()})
	if err != nil {
		return err
	}
	sum := sha256.Sum256(plain)
	if sum == k.written {
		return nil
	}
	if err := k.cfg.Disk.write(plain); err != nil {
		return err
	}
	k.written = sum
	return nil
}
