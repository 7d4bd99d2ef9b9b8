package executor

import (
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy/decide"
	"github.com/shoal-cluster/shoal/service/health"
)

// A deployment that loses its daemon does not know how a migration ends, so it must not say that the migration has failed.
func TestKeptServiceBlamesOnlyFailedMigration(t *testing.T) {
	for result, want := range map[health.Result]string{
		health.Pending: "service st_old was not removed, because the deployment stopped before its migrations finished",
		health.Failed:  "service st_old was not removed, because a migration has not succeeded",
	} {
		var warnings textLog
		job := decide.NewFollower(&compose.Service{Key: "migrate"}, "", health.Change{Changed: true})
		job.Result = result
		w := &waiter{
			applier:    &applier{execution: newExecution(&warnings)},
			Progress:   decide.Progress{Followers: []*decide.Follower{job}},
			postponed:  []api.StackObject{{Name: "st_old"}},
			migrations: []compose.Dependency{{Key: "migrate", Condition: compose.Completed}},
		}
		w.warnNotRemoved()
		if !strings.Contains(warnings.String(), want) {
			t.Errorf("got %q, want %q", warnings.String(), want)
		}
	}
}
