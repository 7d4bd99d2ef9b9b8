package volume

import (
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/reconcile"
)

// Continuous replication must not protect less than periodic replication. So while its rounds do not fit into a short
// pause, it falls back to an occasional round with the pause limit of an ordinary transfer.

const (
	// fallbackAge is the age of a replica at which a fallback is due. The leader may take another minute to repeat a failed job,
	// and the transfer takes time, too. A replica that is more than five minutes old would lose the fast failover.
	fallbackAge = api.DefaultCopyEvery - 2*time.Minute
	// fallbackRetry and fallbackRetryMax limit the backoff after a fallback that has paused the containers and failed.
	fallbackRetry, fallbackRetryMax = time.Minute, 30 * time.Minute
)

func (s *stream) isFallbackDue(now time.Time) bool {
	return s.longPauses >= maxLongPauses && now.Sub(s.syncedAt) >= fallbackAge && !now.Before(s.fallbackRetryAt)
}

func (s *stream) delayFallback(now time.Time) {
	s.fallbackRetryAt = now.Add(reconcile.Delay(fallbackRetry, fallbackRetryMax, s.failedFallbacks))
	s.failedFallbacks++
}
