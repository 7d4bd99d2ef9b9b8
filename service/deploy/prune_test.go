package deploy

import (
	"fmt"
	"strings"
	"testing"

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
		var warnings strings.Builder
		job := decide.NewFollower(&compose.Service{Key: "migrate"}, "", health.Change{Changed: true})
		job.Result = result
		w := &waiter{
			applier:    &applier{execution: &execution{deployment: &deployment{Deployer: Deployer{OnEvent: func(e Event) { fmt.Fprintln(&warnings, e) }}}}},
			Progress:   decide.Progress{Followers: []*decide.Follower{job}},
			postponed:  []Object{{Name: "st_old"}},
			migrations: []compose.Dependency{{Key: "migrate", Condition: compose.Completed}},
		}
		w.warnNotRemoved()
		if !strings.Contains(warnings.String(), want) {
			t.Errorf("got %q, want %q", warnings.String(), want)
		}
	}
}
