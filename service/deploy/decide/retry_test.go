package decide

import (
	"testing"

	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/health"
)

func TestFailureDoesNotCountWhileADependencyStarts(t *testing.T) {
	follower := func(key, needs string) *Follower {
		service := &compose.Service{Key: key, After: []compose.Dependency{{Key: needs, Condition: compose.Started}}}
		return NewFollower(service, key, health.Change{Changed: true})
	}
	for name, test := range map[string]struct {
		atFailure, afterwards health.Result // the results of the database
		retries               int
	}{
		"the database becomes ready": {health.Pending, health.Succeeded, 1},
		"the database fails":         {health.Pending, health.Failed, 0},
		"the database was ready":     {health.Succeeded, health.Succeeded, 0},
	} {
		db, pool, web := follower("db", ""), follower("pool", "db"), follower("web", "pool")
		p := Progress{Followers: []*Follower{db, pool, web}}
		db.Result, pool.Result, web.Result = test.atFailure, health.Succeeded, health.Failed
		if len(p.TakeRetries()) > 0 {
			t.Errorf("%s: the retry comes too early", name)
		}
		db.Result = test.afterwards
		if got := len(p.TakeRetries()); got != test.retries {
			t.Errorf("%s: %d retries, want %d", name, got, test.retries)
		}
		if len(p.TakeRetries()) > 0 || web.awaitsRetry() {
			t.Errorf("%s: the last failure does not count", name)
		}
	}
}
