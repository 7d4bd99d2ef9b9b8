package service

import (
	"fmt"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TestRunOutcome checks that the result of the requested job run is reported, even if later runs started
// before the result was queried.
func TestRunOutcome(t *testing.T) {
	runs := []api.RunSummary{
		{Run: api.Run{Iteration: 6}},
		{Run: api.Run{Iteration: 5, Result: api.RunComplete}},
		{Run: api.Run{Result: api.RunMissed}},
		{Run: api.Run{Iteration: 4, Result: api.RunFailed, Err: "exit 1"}},
		{Run: api.Run{Iteration: 3, Result: api.RunReplaced}},
	}
	for run, want := range map[uint64]string{
		6: "false <nil>", 5: "true <nil>", 4: "true job failed: exit 1", 3: "true job replaced",
		2: "true the result of job run 2 is unknown: only the last 10 runs are recorded",
	} {
		if got := fmt.Sprintln(outcome(runs, run)); got != want+"\n" {
			t.Errorf("run %d: %s, want %s", run, got, want)
		}
	}
}
