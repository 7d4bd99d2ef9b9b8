package alert

import (
	"context"
	"sync"
	"time"

	"go.uber.org/zap"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/internal/notify"
)

const (
	// lookEvery is how often the cluster is looked at, unless that takes more than a fiftieth of the time.
	lookEvery  = 5 * time.Second
	lookFactor = 50
	// diskEvery is how often the nodes are asked about their disks.
	diskEvery = time.Minute
)

// Watcher turns what is wrong into messages, and delivers them.
type Watcher struct {
	Control *control.Control
	// Disks returns those of the nodes that answer, by their IDs.
	Disks func(context.Context) map[string]api.FileSystem
	// Send delivers a message; nil for the real receivers.
	Send func(context.Context, api.ReceiverSpec, api.AlertMessage) error
}

// Run works until ctx ends. Only the leader may call it.
func (w Watcher) Run(ctx context.Context) error {
	var parts sync.WaitGroup
	defer parts.Wait()
	feed := w.Control.Watch(api.KindReceiver)
	defer feed.Close()
	running := map[string]context.CancelFunc{} // deliveries by receiver, and watch under ""
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-feed.Ready():
		}
		v, _, _ := feed.TakeView()
		wanted := map[string]func(context.Context){}
		for r := range v.Receivers.All() {
			if r.Type == api.ReceiverHeartbeat {
				wanted[r.ID] = func(ctx context.Context) { w.heartbeat(ctx, r) }
				continue
			}
			wanted[""] = w.watch
			wanted[r.ID] = func(ctx context.Context) { w.deliver(ctx, r.ID) }
		}
		for id, run := range wanted {
			if running[id] == nil {
				part, cancel := context.WithCancel(ctx)
				running[id] = cancel
				parts.Go(func() { run(part) })
			}
		}
		for id, cancel := range running {
			if wanted[id] == nil {
				cancel()
				delete(running, id)
			}
		}
	}
}

// watch stores the messages. What a receiver was told changes in the same write, so that no leader makes one twice.
func (w Watcher) watch(ctx context.Context) {
	c, t := w.Control, newTracker(time.Now())
	var f facts
	for asked := (time.Time{}); ; {
		if time.Since(asked) >= diskEvery {
			if f.disks = w.Disks(ctx); len(f.disks) > 0 { // a new leader has no sessions yet
				asked = time.Now()
			}
		}
		if f.view, f.now = c.View(), time.Now(); c.Certificates != nil {
			f.certificates = c.Certificates.Status()
		}
		t.observe(conditions(f), f.now)
		took := time.Since(f.now)
		f.view = nil // it would keep old objects in memory
		for r := range c.View().Receivers.All() {
			if r.Type != api.ReceiverHeartbeat {
				w.update(ctx, r.ID, func(r *api.Receiver) *api.Receiver { return t.tell(r, f.now, api.NewID()) })
			}
		}
		if !notify.Sleep(ctx, max(lookEvery, lookFactor*took)) {
			return
		}
	}
}

// update stores what change makes of a receiver, unless that is nil. It reports whether that has worked.
func (w Watcher) update(ctx context.Context, id string, change func(*api.Receiver) *api.Receiver) bool {
	err := w.Control.Store.Update(ctx, func(tx *store.Tx) error {
		if r, ok := tx.Receivers.Get(id); ok {
			if next := change(r); next != nil {
				return tx.Put(next)
			}
		}
		return nil
	})
	if err != nil && ctx.Err() == nil {
		w.Control.Log.Log(store.LogLevel(err), "cannot save the messages of a receiver of alerts", zap.Error(err))
	}
	return err == nil
}
