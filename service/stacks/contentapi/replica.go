// Package contentapi keeps the project files of stacks in the content stores of all managers. It receives them from
// clients, replicates them, serves them to nodes and removes them. See cluster/content/DESIGN.md.
package contentapi

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/content"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/lib/reconcile"
	"github.com/shoal-cluster/shoal/cluster/rpc"
	"github.com/shoal-cluster/shoal/cluster/seal"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// Peers reaches the other managers.
type Peers interface {
	// Voters returns the node IDs of the managers that count for Raft's quorum.
	Voters() []string
	// Target returns the target for calls to a manager.
	Target(manager *api.Node) rpc.Target
	// Read sends content.ReadCall to a manager.
	Read(ctx context.Context, manager *api.Node, c api.Content) (io.ReadCloser, error)
}

// Config configures a Replica.
type Config struct {
	NodeID string
	State  *store.Store
	Blobs  *content.Store
	Peers  Peers
	Log    *zap.Logger
}

// NewStore returns a manager's content store in a directory.
func NewStore(dir string, key *seal.Key) *content.Store {
	return content.New(dir, content.Options{Encoding: content.Sealed(key)})
}

// Replica is one manager's copy of the cluster's content. It implements control.ContentStore.
type Replica struct {
	cfg Config
	log *zap.Logger
	// stored wakes the collector, which sleeps while the store is empty.
	stored notify.Chan
}

// New returns a Replica. Every manager must call Run.
func New(cfg Config) *Replica {
	return &Replica{cfg: cfg, log: cfg.Log.Named("content"), stored: notify.NewChan()}
}

// referenced returns the content of all secrets, including the old versions that releases need.
func referenced(v *store.View) (all []api.Content) {
	for f := range v.Secrets.All() {
		if f.Content != nil {
			all = append(all, *f.Content)
		}
	}
	return all
}

// retryMin and retryMax limit the backoff between attempts to download missing blobs.
const retryMin, retryMax = 200 * time.Millisecond, 5 * time.Minute

// Run downloads the blobs that this manager does not have, until ctx is canceled. It never removes a blob, because the
// state of a manager that has just started may be old.
func (r *Replica) Run(ctx context.Context) error {
	failures := 0
	complete := map[string]bool{} // the IDs of the secrets whose blobs are all here
	return r.cfg.State.RunOnChange(ctx, func() (again time.Duration) {
		var failed error
		wasComplete := complete
		complete = map[string]bool{}
		for f := range r.cfg.State.View().Secrets.All() {
			if f.Content == nil {
				continue
			}
			// After a manager has failed to answer, each further secret would wait for it, too.
			if !wasComplete[f.ID] && errdefs.IsUnavailable(failed) && r.lacks(*f.Content) > 0 {
				continue
			}
			var err error
			if !wasComplete[f.ID] {
				err = r.fetch(ctx, *f.Content)
			}
			complete[f.ID] = err == nil
			if err != nil {
				failed = fmt.Errorf("secret %s: %w", f.Spec.Name, err)
			}
		}
		if failed == nil || ctx.Err() != nil {
			failures = 0
			return 0
		}
		failures++
		r.log.Info("cannot download project files from the other managers; retrying", zap.Error(failed))
		return reconcile.Delay(retryMin, retryMax, failures)
	}, api.KindSecret)
}

// lacks returns the number of blobs of some content that this manager does not have.
func (r *Replica) lacks(all ...api.Content) (n int) {
	for _, c := range all {
		for _, b := range c.Blobs {
			if !r.cfg.Blobs.Has(c.Stack, b) {
				n++
			}
		}
	}
	return n
}

// fetch downloads missing blobs. It asks the managers named in first before the others.
func (r *Replica) fetch(ctx context.Context, c api.Content, first ...string) error {
	defer r.stored.Notify()
	var preferred, ready, down []content.Source
	for _, n := range r.otherManagers() {
		source := content.Source{
			Name: control.NodeName(r.cfg.State.View(), n.ID),
			Open: func(ctx context.Context, c api.Content) (io.ReadCloser, error) { return r.cfg.Peers.Read(ctx, n, c) },
		}
		switch {
		case slices.Contains(first, n.ID):
			preferred = append(preferred, source)
		case n.Status.State == swarm.NodeStateDown:
			down = append(down, source)
		default:
			ready = append(ready, source)
		}
	}
	return r.cfg.Blobs.Fetch(ctx, c, slices.Concat(preferred, ready, down))
}

func (r *Replica) otherManagers() (managers []*api.Node) {
	for n := range r.cfg.State.View().Nodes.All() {
		if n.Role == swarm.NodeRoleManager && n.ID != r.cfg.NodeID {
			managers = append(managers, n)
		}
	}
	return managers
}

// Copy implements control.ContentStore.
func (r *Replica) Copy(ctx context.Context, w io.Writer, stack string, blob api.Blob) error {
	if err := r.fetch(ctx, api.Content{Stack: stack, Blobs: []api.Blob{blob}}); err != nil {
		return err
	}
	return r.cfg.Blobs.Copy(w, stack, blob)
}

// Put implements control.ContentStore.
func (r *Replica) Put(stack string, blob api.Blob, data io.Reader) error {
	defer r.stored.Notify()
	return r.cfg.Blobs.Put(stack, blob, data)
}

// Missing implements control.ContentStore.
func (r *Replica) Missing(c api.Content) []api.Blob { return r.cfg.Blobs.Touch(c.Stack, c.Blobs) }

// Replicate implements control.ContentStore. A majority is enough, because any later quorum includes one of its managers.
func (r *Replica) Replicate(ctx context.Context, c api.Content) error {
	if err := r.fetch(ctx, c); err != nil {
		return err
	}
	voters := r.cfg.Peers.Voters()
	others := slices.DeleteFunc(r.otherManagers(), func(n *api.Node) bool { return !slices.Contains(voters, n.ID) })
	needed := len(voters) / 2
	if needed == 0 {
		return nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel() // The slower managers download the rest once a secret refers to it.
	results := make(chan error, len(others))
	for _, n := range others {
		go func() {
			err := fetchCall.Tell(ctx, r.cfg.Peers.Target(n), c)
			if err != nil {
				err = fmt.Errorf("manager %s: %w", control.NodeName(r.cfg.State.View(), n.ID), err)
			}
			results <- err
		}()
	}
	var failures error
	for range others {
		switch err := <-results; {
		case err != nil:
			failures = errors.Join(failures, err)
		default:
			if needed--; needed == 0 {
				cancel()
			}
		}
	}
	if needed > 0 {
		return errdefs.ErrUnavailable.WithMessage(fmt.Sprintf("cannot store the project files on a majority of the managers: %v", failures))
	}
	return nil
}

// IsBehind reports whether one manager lacks more blobs than another. Either of them may be this manager. A manager
// that is behind must not take the other's place in Raft's quorum. Blobs that every manager has lost do not count.
func (r *Replica) IsBehind(ctx context.Context, nodeID, thanNodeID string) (bool, error) {
	v := r.cfg.State.View()
	var index uint64
	for f := range v.Secrets.All() {
		if f.Content != nil {
			index = max(index, f.Version)
		}
	}
	if index == 0 {
		return false, nil
	}
	lacks := func(nodeID string) (int, error) {
		n, ok := v.Nodes.Get(nodeID)
		switch {
		case nodeID == r.cfg.NodeID:
			return r.lacks(referenced(v)...), nil
		case !ok:
			return 0, control.NotFound(api.KindNode, nodeID)
		}
		return lacksCall.Ask(ctx, r.cfg.Peers.Target(n), index)
	}
	first, err := lacks(nodeID)
	if err != nil || first == 0 {
		return false, err
	}
	second, err := lacks(thanNodeID)
	return first > second, err
}
