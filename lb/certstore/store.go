// Package certstore holds the certificates of all routes in a node's daemon, and fetches those that the leader has
// changed.
package certstore

import (
	"context"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/lib/reconcile"
)

// requestTimeout is the timeout for one request to the leader.
const requestTimeout = 30 * time.Second

// Config configures a Store.
type Config struct {
	// Changes asks the leader how its certificates differ from those with the given fingerprints.
	Changes func(ctx context.Context, have []string) (api.CertificateChanges, error)
	// Serve passes certificates to the reverse proxy.
	Serve func(context.Context, api.TLSCertificates) error
	// Changed gets the certificates after each change.
	Changed func(api.TLSCertificates)
	Log     *zap.Logger
}

// Store keeps a node's certificates equal to those of the leader.
type Store struct {
	cfg     Config
	state   atomic.Pointer[api.NodeState]
	changed notify.Chan

	// Only Run uses the following field.
	all api.TLSCertificates
}

// New returns an empty Store.
func New(cfg Config) *Store { return &Store{cfg: cfg, changed: notify.NewChan()} }

// Set passes a new state from the managers to the Store. It does no I/O.
func (s *Store) Set(state *api.NodeState) {
	old := s.state.Swap(state)
	if old == nil || old.CertificateVersion != state.CertificateVersion {
		s.changed.Notify()
	}
}

// Run follows the leader until ctx is canceled. saved has the certificates from the node's disk, or is nil.
func (s *Store) Run(ctx context.Context, saved api.TLSCertificates) error {
	s.all = saved
	backoff := reconcile.Backoff{Min: 200 * time.Millisecond, Max: 30 * time.Second}
	s.serve(ctx, s.all)
	var due <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-s.changed:
		case <-due:
		}
		due = nil
		version := s.state.Load().CertificateVersion
		if version == api.CertificatesPending || version == "" {
			continue
		}
		if err := s.follow(ctx, version); err != nil {
			s.cfg.Log.Info("cannot fetch the certificates of the routes; retrying", zap.Error(err))
			due = time.After(backoff.Next())
			continue
		}
		backoff.Reset()
	}
}

// follow fetches a version of the certificates. The old certificates stay in use until all changes have arrived.
func (s *Store) follow(ctx context.Context, version string) error {
	next := api.TLSCertificates{}
	maps.Copy(next, s.all)
	for more := next.Version() != version; more; {
		names := next.Fingerprints()
		asking, cancel := context.WithTimeout(ctx, requestTimeout)
		changes, err := s.cfg.Changes(asking, slices.Collect(maps.Keys(names)))
		cancel()
		if err != nil {
			return err
		}
		for _, fingerprint := range changes.Outdated {
			delete(next, names[fingerprint])
		}
		maps.Copy(next, changes.New)
		more = changes.More
	}
	s.replace(next)
	s.serve(ctx, next)
	return nil
}

func (s *Store) replace(all api.TLSCertificates) {
	if !maps.Equal(s.all, all) {
		s.all = all
		s.cfg.Changed(all)
	}
}

func (s *Store) serve(ctx context.Context, all api.TLSCertificates) {
	if err := s.cfg.Serve(ctx, all); err != nil && ctx.Err() == nil {
		s.cfg.Log.Warn("the reverse proxy gets its certificates when it responds again", zap.Error(err))
	}
}
