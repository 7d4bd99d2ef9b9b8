package gitapi

import (
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// A commit that was refused because a registry did not answer has no fault of its own, so polling tries it again.

// isRetryDue reports whether a commit has waited long enough since it was refused during a registry outage. The pause starts at
// every, and doubles with each attempt.
func isRetryDue(last *api.GitDeployment, every time.Duration, now time.Time) bool {
	return last.AwaitsRegistry() && now.Sub(last.EndedAt) >= min(every<<(last.Outages-1), maxPause)
}

// retryAfterOutage returns the decision to deploy the last commit again, or nil. A retry must not undo a user's change.
func (f *follower) retryAfterOutage(g *api.GitStack) *repeat {
	if !isRetryDue(g.Last, f.Every, f.Control.Now()) || len(changedByUsers(f.Control.View(), g)) > 0 {
		return nil
	}
	return &repeat{retries: g.Last.Retries, newImages: g.Last.NewImages, outages: g.Last.Outages}
}
