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

	"shoal/internal/api"
	"shoal/internal/notify"
)

const (
	// resumeAfter is how long the managers have to answer after a reboot. It ends before the worker
	// restarts containers, so that these find their networks.
	resumeAfter = 3 * time.Second
	// writePause is the least time between two looks at the state.
	writePause = 2 * time.Second
)

// Config configures a Keeper.
type Config struct {
	Disk Disk
	// Certificate asks the leader for the certificate of a name. It is not lasting if a better one may
	// come at any moment. The error is errdefs.ErrUnavailable if no leader has answered.
	Certificate func(ctx context.Context, name string) (c Certificate, lasting bool, err error)
	Log         *zap.Logger
}

// Keeper keeps the file up to date, and resumes from it after a reboot.
type Keeper struct {
	cfg     Config
	log     *zap.Logger
	changed notify.Chan

	mu    sync.Mutex     // held while the kept state is applied
	state *api.NodeState // the last one from the managers; nil before the first

	resumed atomic.Bool // see Resumed

	certsMu sync.Mutex
	certs   map[string]Certificate

	// Only Load and Run use the rest.
	loaded    *api.NodeState
	questions map[string]*question
	written   [sha256.Size]byte // digest of the record on disk
	removed   bool              // nothing is on disk
	failing   bool
}

// New returns a Keeper; Run starts it.
func New(cfg Config) *Keeper {
	return &Keeper{cfg: cfg, log: cfg.Log.Named("stay"), changed: notify.NewChan(), certs: map[string]Certificate{}, questions: map[string]*question{}}
}

// Set passes a state from the managers. It does no I/O. When it returns, the kept state is not being
// applied, and never will be.
func (k *Keeper) Set(s *api.NodeState) {
	k.mu.Lock()
	k.state = s
	k.resumed.Store(false)
	k.mu.Unlock()
	k.changed.Notify()
}

// Resumed reports whether the node serves from the kept state.
func (k *Keeper) Resumed() bool { return k.resumed.Load() }

func (k *Keeper) current() *api.NodeState {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.state
}

// Run works until ctx ends. It calls apply with the state from Load, unless the managers send one in time.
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
	k.save() // the host may be shutting down
	return ctx.Err()
}

// Load reads the file, and returns its state if the managers have sent none since the host booted;
// otherwise nil. It must be called before Run.
func (k *Keeper) Load() *api.NodeState {
	r, err := k.cfg.Disk.read()
	if r != nil {
		k.certsMu.Lock()
		maps.Copy(k.certs, r.Certificates)
		k.certsMu.Unlock()
	}
	switch {
	case k.cfg.Disk.marked(): // a change of the node's role makes the file unreadable, too
	case err != nil:
		k.log.Warn("cannot read the kept state; waiting for the managers", zap.String("file", k.cfg.Disk.Path), zap.Error(err))
	case r != nil:
		k.loaded = r.State
	}
	return k.loaded
}

// resume applies the kept state, unless the managers send one first.
func (k *Keeper) resume(ctx context.Context, kept *api.NodeState, apply func(context.Context, *api.NodeState)) {
	select {
	case <-ctx.Done():
		return
	case <-k.changed:
		k.changed.Notify() // for Run
		return
	case <-time.After(resumeAfter):
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.state == nil {
		k.log.Warn("no manager answers; serving the tasks that stay from the kept state", zap.Int("tasks", len(kept.Tasks)))
		k.resumed.Store(true)
		apply(ctx, kept)
	}
}

// refreshAndSave adds the certificates that are due to the file, and returns when to do that again.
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

// save makes the file follow the managers' last state, and reports whether the node keeps one.
func (k *Keeper) save() (keeps bool) {
	s := k.current()
	if s == nil {
		return false
	}
	var err error
	if s = Select(s); s != nil {
		err = k.write(s)
	} else if !k.removed {
		k.follow(nil)
		err = k.cfg.Disk.remove()
		k.removed, k.written = err == nil, [sha256.Size]byte{}
	}
	if err != nil && !k.failing {
		k.log.Error("cannot update the kept state; a reboot without managers would use an older one, or none", zap.Error(err))
	}
	k.failing = err != nil
	return s != nil
}

func (k *Keeper) write(s *api.NodeState) error {
	k.removed = false
	k.follow(hosts(s))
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
