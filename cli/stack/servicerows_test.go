package stack

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/deploy/events"
	"github.com/shoal-cluster/shoal/service/deploy/planner"
)

func TestRowsOfAFailedDeployment(t *testing.T) {
	write := func(verb planner.Verb, name string) events.Entry {
		return events.Writing(verb, api.StackObject{Kind: api.KindService, Name: "shop_" + name, ID: name})
	}
	step := func(verb planner.Verb, name string) api.PlannedStep {
		return api.PlannedStep{Verb: string(verb), StackObject: api.StackObject{Kind: api.KindService, Name: "shop_" + name}}
	}
	ended := func(name string, result api.ReleaseResult) api.ServiceProgress {
		return api.ServiceProgress{Name: "shop_" + name, Result: result}
	}
	states := func(services ...api.ServiceProgress) events.Entry {
		return events.Entry{Type: api.EventProgress, Progress: &api.DeploymentProgress{States: services}}
	}
	rows := serviceRows{stack: "shop"}
	now := time.Unix(1, 0)
	after := func(reported []events.Entry, want ...string) {
		t.Helper()
		for _, e := range reported {
			now = now.Add(time.Second)
			if !rows.update(e, now) {
				t.Errorf("%#v would get a line of its own", e)
			}
		}
		var got []string
		for _, r := range rows.visible() {
			got = append(got, r.Line(4, 44, now))
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("rows (-want +got):\n%s", diff)
		}
	}
	rows.plan([]api.PlannedStep{
		step(planner.VerbKeep, "db"), step(planner.VerbUpdate, "api"), step(planner.VerbUpdate, "job"), step(planner.VerbCreate, "web"),
	})
	stuck := states(api.ServiceProgress{Name: "shop_db", State: "0 out of 1 tasks", Task: &api.TaskProgress{Err: "\x1b[2J is a long error"}})
	after([]events.Entry{{Type: api.EventWaiting, Name: "shop_web", Dependency: &api.Dependency{Service: "shop_job"}}, stuck},
		" · api         waiting",
		" · job         waiting",
		" · web         waiting for job",
		` » db      0s  0 out of 1 tasks: \x1b[2J i…`,
	)
	failure := []events.Entry{
		write(planner.VerbUpdate, "api"),
		write(planner.VerbUpdate, "job"),
		states(ended("db", api.ReleaseSucceeded), ended("api", api.ReleaseSucceeded), ended("job", api.ReleaseFailed)),
	}
	after(failure, " ✓ api     2s  updated", " ✗ job     1s  failed", " · web         waiting for job")
	revert := []events.Entry{
		{Type: api.EventReverting},
		write(planner.VerbRestore, "api"),
		write(planner.VerbRestore, "job"),
		{Type: api.EventJobKept, Name: "shop_job"},
		states(ended("api", api.ReleaseSucceeded), ended("job", api.ReleaseSucceeded), ended("web", api.ReleaseSucceeded)),
	}
	after(revert, " - api     7s  rolled back", " ✗ job     6s  failed, rolled back, and no…", " - web         skipped")
}
