// Package imagecopies keeps each image that exists in no registry on two nodes, so that its service survives
// the loss of one node.
//
// The Controller runs on the leader and does the I/O. All decisions are made by methods of state, which read
// only the store's view, the nodes' responses and the time that is passed to them. See task/images/DESIGN.md.
package imagecopies

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/lib/reconcile"
	"github.com/shoal-cluster/shoal/cluster/store"
)

const (
	// minPause and maxPause are the limits of the pause after each pass, during which changes in the store
	// are batched.
	minPause, maxPause = 250 * time.Millisecond, 10 * time.Second
	// restFactor limits CPU use in large clusters: the pause after a pass is restFactor times the time that
	// the pass spent planning.
	restFactor = 20
	// maxConcurrentQueries is the maximum number of nodes that are queried concurrently.
	maxConcurrentQueries = 128
)

// Nodes sends requests to nodes; see remote.Nodes.
type Nodes interface {
	ImageInventory(ctx context.Context, nodeID string, q api.ImageQuestion) (api.ImageInventory, error)
	// CopyImage makes a node fetch an image from other nodes. It returns when the node has the image or the
	// copy has failed.
	CopyImage(ctx context.Context, nodeID string, c api.ImageCopy) error
}

// Controller makes nodes copy images to each other while this manager is the leader.
type Controller struct {
	store    *store.Store
	nodes    Nodes
	log      *zap.Logger
	problems atomic.Pointer[[]api.ImageProblem]
	// copied is the last result of copiedRevisions.
	copied atomic.Pointer[map[string]bool]
	// sole is the last result of soleHolders.
	sole atomic.Pointer[map[string]string]
	// holdings is the last result of state.holdings.
	holdings atomic.Pointer[holdings]
}

// New returns a Controller. It does nothing until Run is called.
func New(s *store.Store, nodes Nodes, log *zap.Logger) *Controller {
	return &Controller{store: s, nodes: nodes, log: log.Named("images")}
}

// Problems returns the images that are lost or have had too few copies for a while. On managers other than
// the leader, it returns nothing.
func (c *Controller) Problems() []api.ImageProblem {
	if found := c.problems.Load(); found != nil {
		return *found
	}
	return nil
}

// SoleHolders returns, by service ID, the ID of the only node that has an image which is in no registry.
func (c *Controller) SoleHolders() map[string]string {
	if found := c.sole.Load(); found != nil {
		return *found
	}
	return nil
}

// copyResult is the result of copying an image to a node.
type copyResult struct {
	nodeID string
	err    error
}

// run holds the Controller's state for one period in which this manager is the leader.
type run struct {
	*Controller
	state   *state
	needs   needList
	results chan copyResult
	copies  reconcile.Workers[string] // copies holds the workers that are copying images, keyed by the ID of the receiving node.
}

// Run maintains the image copies until ctx is canceled. If all images come from a registry, it sets no timer
// and queries no node.
func (c *Controller) Run(ctx context.Context) error {
	r := &run{Controller: c, state: newState(), results: make(chan copyResult, copiesAtOnce)}
	defer c.problems.Store(nil)
	defer c.copied.Store(nil)
	defer c.sole.Store(nil)
	defer c.holdings.Store(nil)
	defer r.copies.Wait()
	feed := c.store.Watch(api.KindRelease, api.KindService, api.KindNode, api.KindGitStack)
	defer feed.Close()
	var timer <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case result := <-r.results:
			// Stop the worker explicitly, because it may not have returned yet, and the next image copy to
			// the same node needs a new worker under the same node ID.
			r.copies.Stop(result.nodeID)
			r.state.copyEnded(result.nodeID, result.err, time.Now())
		case <-feed.Ready():
		case <-timer:
		}
		dirty, all := feed.Take()
		v, began := c.store.View(), time.Now()
		changed := r.needs.update(v, dirty, all)
		busy := time.Since(began)
		timer = nil
		if changed || len(r.needs.all) > 0 {
			next, planned := r.pass(ctx, v)
			busy += planned
			if len(r.needs.all) > 0 {
				timer = time.After(next)
			}
		}
		notify.Sleep(ctx, min(max(restFactor*busy, minPause), maxPause))
	}
}

// pass queries the nodes that are due and acts on the results. It returns the delay until the next pass, and
// the time that its first evaluation took.
func (r *run) pass(ctx context.Context, v *store.View) (next, planned time.Duration) {
	s, needs, now := r.state, r.needs.all, time.Now()
	s.observe(v, needs, now)
	outcomes := s.evaluate(needs, now)
	questions := s.planQueries(v, outcomes, now)
	planned = time.Since(now)
	answers := r.ask(ctx, questions)
	if ctx.Err() != nil {
		return minPause, planned
	}
	now = time.Now()
	s.record(answers, now)
	if len(answers) > 0 {
		outcomes = s.evaluate(needs, now)
	}
	for _, nodeID := range s.obsoleteCopies(outcomes, now) {
		r.copies.Stop(nodeID)
	}
	// Use a fresh view of the store, because tasks may have been scheduled in the meantime.
	for _, o := range s.planCopies(r.store.View(), outcomes, now) {
		r.begin(ctx, o)
	}
	problems := s.problems(outcomes, now)
	r.problems.Store(&problems)
	r.copied.Store(new(s.copiedRevisions(outcomes)))
	r.sole.Store(new(soleHolders(outcomes)))
	r.holdings.Store(s.holdings(outcomes))
	for id, lost := range s.lostImages(v, outcomes) {
		r.storeLostImages(ctx, v, id, lost)
	}
	return s.nextPass(outcomes, now), planned
}

func (r *run) ask(ctx context.Context, questions map[string]api.ImageQuestion) map[string]answer {
	var mu sync.Mutex
	answers := make(map[string]answer, len(questions))
	var asking errgroup.Group
	asking.SetLimit(maxConcurrentQueries)
	for nodeID, q := range questions {
		asking.Go(func() error {
			inventory, err := r.nodes.ImageInventory(ctx, nodeID, q)
			if err != nil {
				r.log.Debug("a node did not report its images", zap.String("node", nodeID), zap.Error(err))
			}
			mu.Lock()
			defer mu.Unlock()
			answers[nodeID] = answer{inventory, err}
			return nil
		})
	}
	_ = asking.Wait() // Errors are recorded in the answers map.
	return answers
}

func (r *run) begin(ctx context.Context, o order) {
	nodeID := o.node.ID
	log := r.log.With(zap.String("image", o.Name), zap.String("node", o.node.name()))
	r.copies.Start(ctx, nodeID, func(ctx context.Context) {
		err := r.nodes.CopyImage(ctx, nodeID, o.ImageCopy)
		switch {
		case err == nil:
			log.Info("copied an image that is not in any registry to another node")
		case ctx.Err() == nil:
			log.Warn("cannot copy an image that is not in any registry to another node", zap.Error(err))
		}
		r.results <- copyResult{nodeID, err}
	})
}

// storeLostImages records in the store which images of a git stack are lost, so that every manager can show
// them. It does nothing if the stack has changed since the view was taken, because a deployment may have
// rebuilt the images. The next pass then decides.
func (r *run) storeLostImages(ctx context.Context, v *store.View, id string, lost []api.LostImage) {
	seen, _ := v.GitStacks.Get(id)
	err := r.store.Update(ctx, func(tx *store.Tx) error {
		g, ok := tx.GitStacks.Get(id)
		if !ok || g.Version != seen.Version {
			return nil
		}
		g = api.Clone(g)
		g.LostImages = lost
		return tx.Put(g)
	})
	if err != nil && ctx.Err() == nil {
		r.log.Warn("cannot store which images of a stack are lost", zap.String("stack", seen.Stack), zap.Error(err))
	}
}
