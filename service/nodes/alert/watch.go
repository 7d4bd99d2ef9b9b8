package alert

import (
	"context"
	"slices"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/lib/reconcile"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

const (
	// checkInterval is how often the cluster is checked for problems. The interval grows if the checks would take
	// more than 1/checkIntervalFactor (a fiftieth) of the time.
	checkInterval       = 5 * time.Second
	checkIntervalFactor = 50
	// diskEvery is how often the nodes are asked for their disk and memory usage.
	diskEvery = time.Minute
)

// Watcher detects problems in the cluster, turns them into alert messages, and delivers the messages.
type Watcher struct {
	Control *control.Control
	// Disks returns the disk usage of the nodes that respond, keyed by node ID.
	Disks func(context.Context) map[string]api.FileSystem
	// Send overrides how an alert message is delivered. If it is nil, messages are sent to the real receivers.
	Send func(context.Context, api.ReceiverSpec, api.AlertMessage) error
}

// destination identifies a delivery goroutine. New credentials get a new goroutine, which does not wait for the
// backoff that the old credentials have caused.
type destination struct {
	receiverID  string
	url, secret secret.Value
	inMemory    bool // inMemory marks the goroutine that runs remember.
}

// Run detects problems and delivers alerts until ctx is canceled. Only the leader may call it.
func (w Watcher) Run(ctx context.Context) error {
	var workers reconcile.Workers[destination] // the delivery goroutines; the zero key is the goroutine that runs watch
	defer w.Control.UnsentAlerts.Store(nil)
	defer workers.Wait()
	feed := w.Control.Watch(api.KindReceiver)
	defer feed.Close()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-feed.Ready():
		}
		v, _, _ := feed.TakeView()
		wanted := map[destination]func(context.Context){}
		for r := range v.Receivers.All() {
			to := destination{receiverID: r.ID, url: r.URL, secret: r.Secret}
			if r.Type == api.ReceiverHeartbeat {
				wanted[to] = func(ctx context.Context) { w.heartbeat(ctx, r) }
				continue
			}
			wanted[destination{}] = w.watch
			wanted[to] = func(ctx context.Context) { w.deliver(ctx, r.ID) }
		}
		if oldestComplete(v) == nil {
			wanted[destination{inMemory: true}] = w.remember
		}
		workers.Retain(func(to destination) bool { return wanted[to] != nil })
		for to, run := range wanted {
			workers.Start(ctx, to, run)
		}
	}
}

// watch periodically checks the cluster for problems and queues alert messages in the store. The same write
// updates the receiver's list of open alerts, so a new leader never creates the same message again.
func (w Watcher) watch(ctx context.Context) {
	c, t := w.Control, newTracker(time.Now())
	var f facts
	for asked := (time.Time{}); ; {
		if time.Since(asked) >= diskEvery {
			// An empty result is retried at the next check, because a new leader has no node sessions yet.
			f.disks = w.Disks(ctx)
			if len(f.disks) > 0 {
				asked = time.Now()
				f.memory = readMemory(ctx, c)
				f.selfTests = runSelfTests(ctx, c, f.selfTests, asked)
			}
		}
		f.view, f.now = c.View(), time.Now()
		f.readRoutes(c)
		t.observe(conditions(f), f.now)
		t.deployed = nil
		if slices.ContainsFunc(In(f.view), func(r api.ReceiverSummary) bool { return matchesAny(r.Kinds, kindDeployed) }) {
			t.deployed = f.recentlyDeployed()
		}
		took := time.Since(f.now)
		f.view, f.routesByStack = nil, nil // Release the store view, because it would keep old objects in memory.
		for r := range c.View().Receivers.All() {
			if r.Type != api.ReceiverHeartbeat {
				w.update(ctx, r.ID, func(r *api.Receiver) *api.Receiver { return t.queueChanges(r, f.now, api.NewID()) })
			}
		}
		if !notify.Sleep(ctx, max(checkInterval, checkIntervalFactor*took)) {
			return
		}
	}
}

// update applies the change function to an alert receiver and stores the result, unless the result is nil. It
// reports whether the store transaction succeeded.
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
		w.Control.Log.Log(store.LogLevel(err), "cannot save the message queue of an alert receiver", zap.Error(err))
	}
	return err == nil
}
