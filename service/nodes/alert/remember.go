package alert

import (
	"context"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
)

// remember keeps a history of alerts in memory while no receiver gets all problems. It costs a healthy, idle
// cluster nothing: it checks only after a change or during a problem, and does not ask nodes for their disk usage.
func (w Watcher) remember(ctx context.Context) {
	c, t := w.Control, newTracker(time.Now())
	feed := c.Watch(api.KindService, api.KindTask, api.KindNode, api.KindVolume, api.KindGitStack, api.KindCluster, api.KindFullBackupTarget)
	defer feed.Close()
	unsent := &api.Receiver{}
	c.UnsentAlerts.Store(unsent)
	for {
		var again <-chan time.Time
		if len(t.since) > 0 || len(unsent.Open) > 0 {
			again = time.After(quietFor)
		}
		select {
		case <-ctx.Done():
			return
		case <-feed.Ready():
			feed.TakeView()
		case <-again:
		}
		f := facts{view: c.View(), now: time.Now()}
		f.readRoutes(c)
		t.observe(conditions(f), f.now)
		if next := t.queueChanges(unsent, f.now, ""); next != nil {
			unsent = &api.Receiver{Open: next.Open, History: next.History}
			c.UnsentAlerts.Store(unsent)
		}
		if !notify.Sleep(ctx, max(checkInterval, checkIntervalFactor*time.Since(f.now))) {
			return
		}
	}
}
