package session

import (
	"cmp"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// DetectionTime returns how long the leader would take to declare a node DOWN after the loss of its host.
func DetectionTime(v *store.View, n *api.Node, now time.Time) time.Duration {
	period := cmp.Or(v.Cluster().Spec.Dispatcher.HeartbeatPeriod, defaultHeartbeat)
	silent := lastHeartbeat{
		last:           now,
		lost:           now,
		timing:         timingOf(v, n.ID, period),
		downAfter:      v.Cluster().DownAfter(),
		useLongTimeout: n.Outages.Flapping,
	}
	return silent.deadline(period, slightlyLate).Sub(now)
}
