package events

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestRunAttributes(t *testing.T) {
	due := time.Date(2026, 12, 20, 3, 0, 0, 0, time.UTC)
	first := api.Run{Iteration: 1, Due: due}
	failed := api.Run{Iteration: 1, Due: due, Result: api.RunFailed, Err: "exit 1"}
	for name, c := range map[string]struct {
		old, now *api.Schedule
		want     map[string]string
	}{
		"no schedule":  {nil, nil, map[string]string{}},
		"only waits":   {nil, &api.Schedule{Until: due}, map[string]string{}},
		"starts":       {&api.Schedule{}, &api.Schedule{Runs: []api.Run{first}}, map[string]string{"run.started": "1", "run.due": "2026-12-20T03:00:00Z"}},
		"by hand":      {&api.Schedule{}, &api.Schedule{Runs: []api.Run{{Iteration: 4}}}, map[string]string{"run.started": "4", "run.due": "by hand"}},
		"still runs":   {&api.Schedule{Runs: []api.Run{first}}, &api.Schedule{Runs: []api.Run{first}}, map[string]string{}},
		"fails":        {&api.Schedule{Runs: []api.Run{first}}, &api.Schedule{Runs: []api.Run{failed}}, map[string]string{"run.ended": "1", "run.result": "failed", "run.reason": "exit 1"}},
		"skips":        {&api.Schedule{Runs: []api.Run{first}}, &api.Schedule{Until: due.Add(time.Hour), Runs: []api.Run{{Iteration: 1, Due: due, Skipped: 1}}}, map[string]string{"run.skipped": "2026-12-20T04:00:00Z", "run.reason": "run 1 has not finished"}},
		"misses a run": {&api.Schedule{Runs: []api.Run{failed}}, &api.Schedule{Runs: []api.Run{failed, {Due: due, Result: api.RunMissed, Err: "late"}}}, map[string]string{"run.missed": "2026-12-20T03:00:00Z", "run.reason": "late"}},
		"several end": {
			&api.Schedule{Runs: []api.Run{first, {Iteration: 2}}},
			&api.Schedule{Runs: []api.Run{failed, {Iteration: 2, Result: api.RunComplete, Warning: "ran twice"}}},
			map[string]string{"run.ended": "1,2", "run.result": "failed,complete", "run.reason": "exit 1", "run.warning": "run 2: ran twice"},
		},
		"misses several": {
			&api.Schedule{}, &api.Schedule{Runs: []api.Run{{Due: due, Result: api.RunMissed, Err: "busy"}, {Due: due.Add(time.Hour), Result: api.RunMissed, Err: "late"}}},
			map[string]string{"run.missed": "2026-12-20T03:00:00Z,2026-12-20T04:00:00Z", "run.reason": "busy; late"},
		},
	} {
		got := map[string]string{}
		runAttributes(got, c.old, c.now)
		if d := cmp.Diff(c.want, got); d != "" {
			t.Errorf("%s: (-want +got)\n%s", name, d)
		}
	}
}
