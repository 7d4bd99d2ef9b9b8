package stay

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
)

const (
	// writePause is the minimum time between two checks of whether the state must be saved. A large state has a longer
	// pause, up to maxWritePause, so that a busy cluster costs a node only writeRate bytes per second.
	writePause    = 2 * time.Second
	maxWritePause = 5 * time.Minute
	writeRate     = 64 << 10
	// retryPause is the additional pause after a write has failed.
	retryPause = 10 * time.Second
)

// Config configures a Keeper.
type Config struct {
	Disk Disk
	// Ask sends ConfirmCall to another node.
	Ask func(context.Context, api.Peer, Question) (Answer, error)
	// HasLeader reports whether this node is in contact with a leader.
	HasLeader func() bool
	// WasRemoved reports whether the managers refuse this node.
	WasRemoved func() bool
	// StartTasks starts the tasks of a saved state. held has the reasons why other tasks do not start, by task ID.
	StartTasks func(s *api.NodeState, held map[string]string)
	Log        *zap.Logger
}

// Keeper keeps the node's saved state file up to date, and applies the saved state after a reboot.
type Keeper struct {
	cfg     Config
	log     *zap.Logger
	changed notify.Chan

	mu sync.Mutex // held while the saved state is being applied
	// managed is done once the managers have sent a state.
	managed    context.Context
	setManaged context.CancelFunc

	latest       atomic.Pointer[api.NodeState] // the last state from the managers, or else from the disk
	rebooted     atomic.Pointer[api.NodeState] // the state from before the reboot; nil once the managers have sent a state
	resumed      atomic.Bool                   // see Resumed
	certificates atomic.Pointer[api.TLSCertificates]

	// Only Load and Run use the following fields.
	written    [sha256.Size]byte // hash of the record that is on disk
	size       int               // bytes of the last record
	hasSecrets bool              // the record on disk was written with api.OfflineSecretsLabel
	removed    bool              // no state file is on disk
	failing    bool
}

// New returns a Keeper; Run starts it.
func New(cfg Config) *Keeper {
	k := &Keeper{cfg: cfg, log: cfg.Log.Named("stay"), changed: notify.NewChan()}
	k.managed, k.setManaged = context.WithCancel(context.Background())
	k.certificates.Store(new(api.TLSCertificates))
	return k
}

// Set passes a new state from the managers to the Keeper. It does no I/O. After Set returns, the saved state
// from disk is not being applied and never will be.
func (k *Keeper) Set(s *api.NodeState) {
	k.mu.Lock()
	k.latest.Store(s)
	k.rebooted.Store(nil)
	k.resumed.Store(false)
	k.mu.Unlock()
	k.setManaged()
	k.changed.Notify()
}

// Latest returns the last state from the managers, or else from the disk, or nil.
func (k *Keeper) Latest() *api.NodeState { return k.latest.Load() }

// SetCertificates passes the certificates of all routes to the Keeper. It does no I/O.
func (k *Keeper) SetCertificates(all api.TLSCertificates) {
	k.certificates.Store(&all)
	k.changed.Notify()
}

// Certificates returns the last certificates from the managers, or else from the disk.
func (k *Keeper) Certificates() api.TLSCertificates { return *k.certificates.Load() }

// Certificate returns the best of Certificates for a host name. It may have expired, or be for another name.
func (k *Keeper) Certificate(host string) (api.TLSCertificate, bool) {
	all := k.Certificates()
	for _, name := range api.CertificateNames(host) {
		if c, ok := all[name]; ok {
			return c, true
		}
	}
	return api.TLSCertificate{}, false
}

// Resumed reports whether the node is running on the state saved on disk instead of a state from the managers.
func (k *Keeper) Resumed() bool { return k.resumed.Load() }

// Load reads the state file. It returns the saved state if the managers have not sent a state since the host
// booted, and nil otherwise. It must be called before Run.
func (k *Keeper) Load() *api.NodeState {
	r, err := k.cfg.Disk.read()
	if r != nil {
		k.latest.Store(r.Last)
		k.certificates.Store(new(r.Certificates))
		k.hasSecrets = r.Last.OfflineSecrets
	}
	switch {
	case k.cfg.Disk.marked(): // Ignore read errors in this case: a change of the node's role also makes the file unreadable.
	case err != nil:
		k.log.Warn("cannot read the saved cluster state; waiting for the managers", zap.String("file", k.cfg.Disk.Path), zap.Error(err))
	case r != nil:
		k.rebooted.Store(r.Last)
	}
	return k.rebooted.Load()
}

// Run keeps the state file up to date until ctx is canceled. Until the managers send a state, it calls apply with the
// usable part of the state that Load has returned.
func (k *Keeper) Run(ctx context.Context, apply func(context.Context, *api.NodeState)) error {
	if saved := k.rebooted.Load(); saved != nil {
		offline, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(k.managed, cancel)()
		k.resume(offline, saved, func(s *api.NodeState) { apply(ctx, s) })
	}
	var retry <-chan time.Time
	for ctx.Err() == nil {
		select {
		case <-k.changed:
		case <-retry:
		case <-ctx.Done():
			continue
		}
		k.save()
		notify.Sleep(ctx, min(max(writePause, time.Duration(k.size/writeRate)*time.Second), maxWritePause))
		retry = nil
		if k.failing {
			retry = time.After(retryPause)
		}
	}
	k.save() // Save one last time, because the host may be shutting down.
	return ctx.Err()
}

// save updates or removes the state file to match the last state from the managers.
func (k *Keeper) save() {
	if k.managed.Err() == nil {
		return
	}
	err := k.update(k.latest.Load())
	if err != nil && !k.failing {
		k.log.Error("cannot update the saved cluster state; a reboot without managers would use an outdated state, or none", zap.Error(err))
	}
	k.failing = err != nil
}

func (k *Keeper) update(s *api.NodeState) error {
	isManager := k.cfg.Disk.Key != nil
	r := selectRecord(s, k.Certificates(), isManager || s.OfflineSecrets)
	// Removing the key also makes the disk blocks of earlier files unreadable, and works on a full disk.
	mustRemove := r == nil || k.hasSecrets && !s.OfflineSecrets
	if mustRemove && !k.removed {
		if err := k.cfg.Disk.remove(); err != nil {
			return err
		}
		k.removed = true
		k.written = [sha256.Size]byte{}
	}
	k.hasSecrets = s.OfflineSecrets
	if r == nil {
		return nil
	}
	k.removed = false
	return k.write(r, s.Index)
}

// write saves a record if it differs from the one on disk in more than the raft index.
func (k *Keeper) write(r *record, index uint64) error {
	if err := k.cfg.Disk.mark(); err != nil {
		return err
	}
	plain, err := json.Marshal(r)
	if err != nil {
		return err
	}
	k.size = len(plain)
	sum := sha256.Sum256(plain)
	if sum == k.written {
		return nil
	}
	r.Last.Index = index
	if err := k.cfg.Disk.write(r); err != nil {
		return err
	}
	k.written = sum
	return nil
}
