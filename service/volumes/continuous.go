package volumes

import (
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/reconcile"
)

// The home node of a highly available volume paces the transfers itself. The leader keeps one job running for each
// volume replica, and stores the lag that each job reports.

const (
	// reportEvery is how long one job of continuous replication runs.
	reportEvery = 10 * time.Second
	// reportValidFor is how long a reported lag counts as the present lag.
	reportValidFor = 2 * reportEvery
	// continuousRetry and continuousRetryMax limit the backoff after a failed job. The node limits the pauses.
	continuousRetry, continuousRetryMax = time.Second, time.Minute
	// haCopyLostAfter replaces copyLostAfter for a highly available volume, which is unprotected meanwhile.
	haCopyLostAfter = time.Minute
	// pullAgain is the delay after a failed download of an image.
	pullAgain = 5 * time.Minute
)

// continuousWait returns the time between the end of the last job for a volume replica and the next job.
func continuousWait(last api.VolumeCopy) time.Duration {
	switch {
	case last.Problem != "" && last.At.IsZero(): // The next job is an ordinary transfer, whose pause may be long.
		return reconcile.Delay(continuousRetry, copyRetryMax, last.Failures-1)
	case last.Problem != "":
		return reconcile.Delay(continuousRetry, continuousRetryMax, last.Failures-1)
	case last.Continuous:
		return 0
	}
	return api.HACopyEvery
}

// makeContinuous turns the work for one transfer to a node into a period of continuous replication.
func (g Group) makeContinuous(w *work) {
	w.routine = false // The job would occupy one of its node's slots forever.
	// An idle home node does not contact the replica's node, so only an ordinary transfer replaces a lost replica.
	isLost := func(u *Use) bool {
		c, _ := u.CopyOn(w.job.To)
		return c.At.IsZero() && c.Problem != ""
	}
	if !slices.ContainsFunc(g, isLost) {
		w.job.Continuous = reportEvery
	}
}

// pullImages makes the nodes of a group's volume replicas download the images of its services, so that a failover does not
// wait for a registry.
func (p *planner) pullImages(g Group, nodeIDs []string) {
	suitable := p.Nodes.suitable(g)
	for _, id := range nodeIDs {
		if !p.Nodes.Up(id) || !suitable(p.Nodes.get(id)) {
			continue
		}
		for _, user := range g.Users() {
			main := p.view.MainOf(user)
			for _, svc := range append([]*api.Service{main}, p.view.AllSidecarsOf(main)...) {
				p.do(work{key: key("image", id, svc.Revision), nodeID: id, imageOf: svc.Revision})
			}
		}
	}
}

// Lag returns the span of writes that a failover to a complete volume replica may lose. Without a recent report from the
// home node, that is the age of the replica's data.
func Lag(c api.VolumeCopy, now time.Time) time.Duration {
	if c.Continuous && c.Problem == "" && now.Sub(c.TriedAt) < reportValidFor {
		return c.Lag
	}
	return max(now.Sub(c.At), 0)
}
