package volumes

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/orchestrator"
)

// Controller manages the cluster's volumes while this manager is the leader. It stores the planned changes to
// the volumes and makes the nodes carry them out.
type Controller struct {
	store  *store.Store
	nodes  Nodes
	log    *zap.Logger
	runner atomic.Pointer[jobRunner] // nil while the controller is not running
}

// Nodes does the work of a Controller on the nodes.
type Nodes interface {
	control.VolumeNodes
	// PullImage makes a node download the image of a revision, and returns when the node has the image.
	PullImage(ctx context.Context, nodeID, revisionID string) error
}

// New returns a Controller. Call Run to start it.
func New(s *store.Store, nodes Nodes, log *zap.Logger) *Controller {
	return &Controller{store: s, nodes: nodes, log: log.Named("volumes")}
}

const (
	// retryDelay is the delay before a failed write to the store is retried.
	retryDelay = time.Second
	// maxSleep is the longest time between two plans. The limit is needed because a timer does not notice
	// when the system clock is changed.
	maxSleep = time.Minute
	// restFactor limits CPU use, because each plan looks at all volumes: after a plan, the controller sleeps
	// restFactor times as long as the plan took.
	restFactor = 10
	// perWrite is the batch size for writes. Once a transaction has this many volumes, no further group of
	// volumes is added to it.
	perWrite = 64
)

// Run manages volumes until ctx is canceled, which happens when this manager loses leadership. Run may be
// called again afterwards.
func (c *Controller) Run(ctx context.Context) error {
	leading := time.Now()
	if !c.awaitUse(ctx) {
		return nil
	}
	feed := c.store.Watch(api.KindVolume, api.KindService, api.KindTask, api.KindNode)
	defer feed.Close()
	crew := newJobRunner(c.nodes, c.log)
	defer crew.wait()
	c.runner.Store(crew)
	defer c.runner.Store(nil)
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-feed.Ready():
		case <-crew.finished:
		case <-timer.C:
		}
		view, _, _ := feed.TakeView()
		start := time.Now()
		p := plan(view, crew.results(), start, leading, api.NewID)
		took := time.Since(start)
		wait := maxSleep
		if !p.wake.IsZero() {
			wait = min(wait, time.Until(p.wake))
		}
		// Jobs are only started after the plan that they belong to has been stored without a conflict.
		if err := c.commit(ctx, p); err == nil {
			crew.assign(ctx, p.work)
		} else if ctx.Err() == nil && !errors.Is(err, store.ErrConflict) {
			c.log.Log(store.LogLevel(err), "cannot save changes to volumes", zap.Error(err))
			wait = retryDelay
		}
		timer.Reset(wait)
		notify.Sleep(ctx, restFactor*took)
	}
}

// awaitUse blocks until the cluster has a volume with a home node, or a service that asks for such a volume,
// and then returns true. Until then, the controller does not watch tasks.
func (c *Controller) awaitUse(ctx context.Context) bool {
	feed := c.store.Watch(api.KindVolume, api.KindService, api.KindNode)
	defer feed.Close()
	for {
		select {
		case <-ctx.Done():
			return false
		case <-feed.Ready():
		}
		v, dirty, all := feed.TakeView()
		asks := func(s *api.Service) bool { return s != nil && orchestrator.RequestsHomes(s) }
		if orchestrator.HasData(v) || all && slices.ContainsFunc(slices.Collect(v.Services.All()), asks) ||
			slices.ContainsFunc(dirty, func(d store.Dirty) bool { s, _ := v.Services.Get(d.ID); return asks(s) }) {
			return true
		}
	}
}

// commit stores the changes of a plan. It returns store.ErrConflict if a volume has changed since the plan was made.
func (c *Controller) commit(ctx context.Context, p *planner) error {
	var batch Group
	for i, g := range p.together {
		if slices.ContainsFunc(g, func(u *Use) bool { return u.Changed() || p.deleted[u] }) {
			batch = append(batch, g...)
		}
		if len(batch) == 0 || len(batch) < perWrite && i < len(p.together)-1 {
			continue
		}
		if err := c.store.Update(ctx, func(tx *store.Tx) error { return p.write(tx, batch) }); err != nil {
			return err
		}
		for _, u := range batch {
			c.report(p, u)
		}
		batch = nil
	}
	return nil
}

func (p *planner) write(tx *store.Tx, g Group) error {
	for _, u := range g {
		now, _ := tx.Volumes.One(store.ByName, u.Name)
		var err error
		switch {
		case now != u.stored && (now == nil || u.stored == nil || now.ID != u.ID || now.Version != u.Version):
			return store.ErrConflict
		case p.homeHasReturned(&tx.View, u):
			return store.ErrConflict
		case p.deleted[u]:
			err = tx.Delete(api.KindVolume, u.ID)
		default:
			err = u.Put(tx)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Put writes the volume in a transaction if the volume has changed. Otherwise it makes the transaction depend
// on the volume's stored version.
func (u *Use) Put(tx *store.Tx) error {
	if !u.Changed() {
		tx.Check(u.Volume)
		return nil
	}
	v := api.Clone(u.Volume)
	if u.stored == nil {
		v.ID = api.NewID()
	}
	return tx.Put(v)
}

// awaitsClusterRestore reports whether a restored manager has yet to find out which data it must download. Until then, it
// is the home node of volumes that its disk has never had.
func awaitsClusterRestore(v *store.View) bool {
	return slices.ContainsFunc(slices.Collect(v.Restores.All()), func(r *api.Restore) bool { return r.Status.Phase == api.RestoreNodes })
}

// report logs the changes to a volume that operators may need to look up later, such as failovers and data loss.
func (c *Controller) report(p *planner, u *Use) {
	if u.stored == nil {
		return
	}
	log := c.log.With(zap.String("volume", u.Name))
	if op := u.Operation; op != nil && u.stored.Operation == nil && op.Kind == api.OperationFailover {
		log.Warn(
			"the volume's home node is lost; promoting a volume replica",
			zap.String("from", p.Nodes.Name(op.From)),
			zap.String("to", p.Nodes.Name(op.To)),
			zap.String("data", op.Notice),
		)
	}
	if u.Lost != "" && u.stored.Lost == "" && !awaitsClusterRestore(p.view) {
		log.Error("volume has lost its data", zap.String("node", p.Nodes.Name(u.Home)), zap.String("why", u.Lost))
	}
	if len(u.Conflict) > 0 && len(u.stored.Conflict) == 0 {
		log.Error("a user must choose which data the volume uses", zap.String("why", u.Problem))
	}
	if u.stored.Unverified && u.Home != u.stored.Home && u.Operation == nil {
		log.Warn("newer data found on another node", zap.String("from", p.Nodes.Name(u.stored.Home)), zap.String("to", p.Nodes.Name(u.Home)))
	}
	switch o := u.Outcome; {
	case o == u.stored.Outcome:
	case o.Failed:
		log.Warn(string(o.Kind)+" failed", zap.String("why", o.Text))
	default:
		log.Info(string(o.Kind)+" complete", zap.String("result", o.Text))
	}
}

// Progress returns how many bytes the current phase of a volume operation has transferred.
func (c *Controller) Progress(op *api.VolumeOperation) uint64 {
	if crew := c.runner.Load(); crew != nil {
		if op.Kind == api.OperationRestore {
			return crew.progress(key(op.ID, string(op.Phase))) + c.downloaded(op.ID)
		}
		return crew.progress(key(op.ID, string(op.Phase)))
	}
	return 0
}

// downloaded returns the size of the members of a restore that are complete, and so have no job anymore.
func (c *Controller) downloaded(id string) (bytes uint64) {
	for vol := range c.store.View().Volumes.All() {
		if op := vol.Operation; op != nil && op.ID == id && op.Downloaded {
			bytes += op.Sent
		}
	}
	return bytes
}
