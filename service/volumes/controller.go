package volumes

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/internal/notify"
)

// Controller carries out the plans for volumes while this manager leads.
type Controller struct {
	store *store.Store
	nodes control.VolumeNodes
	log   *zap.Logger
	crew  atomic.Pointer[crew] // nil while it does not run
}

// New returns a Controller; Run does the work.
func New(s *store.Store, nodes control.VolumeNodes, log *zap.Logger) *Controller {
	return &Controller{store: s, nodes: nodes, log: log.Named("volumes")}
}

const (
	// retryDelay is the pause after a write that failed.
	retryDelay = time.Second
	// maxSleep is the longest time between two looks at the clock: a timer does not notice that it was set.
	maxSleep = time.Minute
	// restFactor is how many times as long as a plan took the next one waits. Each looks at all volumes.
	restFactor = 10
	// perWrite is the number of volumes from which on a transaction takes no more.
	perWrite = 64
)

// Run works until ctx ends, which is when this manager stops leading. It may be called again.
func (c *Controller) Run(ctx context.Context) error {
	leading := time.Now()
	if !c.awaitUse(ctx) {
		return nil
	}
	feed := c.store.Watch(api.KindVolume, api.KindService, api.KindTask, api.KindNode)
	defer feed.Close()
	var jobs sync.WaitGroup
	defer jobs.Wait()
	crew := newCrew(c.nodes, &jobs, c.log)
	c.crew.Store(crew)
	defer c.crew.Store(nil)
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
		// Work begins only when what it is based on is stored, and still holds.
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

// awaitUse returns true as soon as the cluster has a volume with a home, or a service that asks for one.
// Until then, tasks and nodes are not even watched.
func (c *Controller) awaitUse(ctx context.Context) bool {
	feed := c.store.Watch(api.KindVolume, api.KindService)
	defer feed.Close()
	for {
		select {
		case <-ctx.Done():
			return false
		case <-feed.Ready():
		}
		v, dirty, all := feed.TakeView()
		asks := func(s *api.Service) bool { return s != nil && len(s.Homes) > 0 }
		if v.Volumes.Len() > 0 || all && slices.ContainsFunc(slices.Collect(v.Services.All()), asks) ||
			slices.ContainsFunc(dirty, func(d store.Dirty) bool { s, _ := v.Services.Get(d.ID); return asks(s) }) {
			return true
		}
	}
}

// commit stores the changes of a plan. It returns store.ErrConflict if a volume has changed since.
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

// Put adds a volume to a transaction if it has changed, and otherwise makes that depend on it.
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

// report logs what operators look for afterwards.
func (c *Controller) report(p *planner, u *Use) {
	if u.stored == nil {
		return
	}
	log := c.log.With(zap.String("volume", u.Name))
	if op := u.Operation; op != nil && u.stored.Operation == nil && op.Kind == api.OperationFailover {
		log.Warn("the volume's home is lost; a copy takes its place", zap.String("from", p.NodeName(op.From)), zap.String("to", p.NodeName(op.To)), zap.String("data", op.Notice))
	}
	if u.Lost != "" && u.stored.Lost == "" {
		log.Error("volume has lost its data", zap.String("node", p.NodeName(u.Home)), zap.String("why", u.Lost))
	}
	if len(u.Conflict) > 0 && len(u.stored.Conflict) == 0 {
		log.Error("a user has to choose the data of the volume", zap.String("why", u.Problem))
	}
	if u.stored.Unverified && u.Home != u.stored.Home && u.Operation == nil {
		log.Warn("newer data found on another node", zap.String("from", p.NodeName(u.stored.Home)), zap.String("to", p.NodeName(u.Home)))
	}
	switch o := u.Outcome; {
	case o == u.stored.Outcome:
	case o.Failed:
		log.Warn(string(o.Kind)+" failed", zap.String("why", o.Text))
	default:
		log.Info(string(o.Kind)+" complete", zap.String("result", o.Text))
	}
}

// Progress returns how many bytes the present phase of an operation has transferred.
func (c *Controller) Progress(op *api.VolumeOperation) uint64 {
	if crew := c.crew.Load(); crew != nil {
		return crew.progress(key(op.ID, string(op.Phase)))
	}
	return 0
}
