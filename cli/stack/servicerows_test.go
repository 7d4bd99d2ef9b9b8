package stack

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/deploy"
	"github.com/shoal-cluster/shoal/service/health"
)

func TestRowsOfAFailedDeployment(t *testing.T) {
	step := func(verb deploy.Verb, name string) deploy.Operation {
		return deploy.Operation{Verb: verb, Object: deploy.Object{Kind: api.KindService, Name: "shop_" + name, ID: name}}
	}
	states := func(lines ...string) deploy.Progress { return deploy.Progress{Frame: health.Frame{Overall: lines}} }
	rows := serviceRows{stack: "shop"}
	now := time.Unix(1, 0)
	after := func(events []deploy.Event, want ...string) {
		t.Helper()
		for _, e := range events {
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
	rows.plan([]deploy.Operation{
		step(deploy.VerbKeep, "db"), step(deploy.VerbUpdate, "api"), step(deploy.VerbUpdate, "job"), step(deploy.VerbCreate, "web"),
	})
	stuck := states("shop_db  0 out of 1 tasks")
	stuck.Frame.Slots = []health.Slot{{Label: "shop_db 1/1", Err: "\x1b[2J is a long error"}}
	after([]deploy.Event{deploy.Waiting{Service: "shop_web", Dependency: "shop_job"}, stuck},
		" · api         waiting",
		" · job         waiting",
		" · web         waiting for job",
		` » db      0s  0 out of 1 tasks: \x1b[2J i…`,
	)
	failure := []deploy.Event{
		deploy.Writing{Operation: step(deploy.VerbUpdate, "api")},
		deploy.Writing{Operation: step(deploy.VerbUpdate, "job")},
		states("shop_db   converged", "shop_api  converged", "shop_job  failed"),
	}
	after(failure, " ✓ api     2s  updated", " ✗ job     1s  failed", " · web         waiting for job")
	revert := []deploy.Event{
		deploy.Notice{Text: "Rolling back stack shop to release 1"},
		deploy.Writing{Operation: step(deploy.VerbRestore, "api")},
		deploy.Writing{Operation: step(deploy.VerbRestore, "job")},
		states("shop_api  converged", "shop_job  converged", "shop_web  converged"),
	}
	after(revert, " - api     6s  rolled back", " ✗ job     5s  failed, rolled back", " - web         skipped")
}
