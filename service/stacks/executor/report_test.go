package executor

import (
	"context"
	"errors"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy/decide"
	"github.com/shoal-cluster/shoal/service/deploy/events"
	"github.com/shoal-cluster/shoal/service/health"
)

func TestSkippedServicesKeepTheResultOfTheirDependency(t *testing.T) {
	for result, want := range map[health.Result]api.ReleaseResult{
		health.Unplaceable: api.ReleaseUnplaceable,
		health.RolledBack:  api.ReleaseRolledBack,
		health.Failed:      api.ReleaseFailed,
		health.Succeeded:   api.ReleaseFailed,
	} {
		f := decide.NewFollower(&compose.Service{}, "", health.Change{})
		f.Result = result
		w := &waiter{applier: &applier{execution: newExecution(&textLog{})}}
		w.Progress = decide.Progress{Followers: []*decide.Follower{f}, Pending: []decide.Step{{Service: &compose.Service{}}}}
		if report, _ := errors.AsType[*events.RolloutError](w.report(context.Background(), false)); report == nil || report.Result != want {
			t.Errorf("got %+v, want the result %q", report, want)
		}
	}
}
