package orchestrator

import (
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/rules/autoscale"
)

func TestToolsCountAsUse(t *testing.T) {
	var uses toolUses
	now := time.Now()
	expectIdle := func(want time.Duration) {
		t.Helper()
		tasks := []autoscale.Task{{Usage: api.TaskUsage{Idle: time.Hour}}}
		uses.limitIdle("web", tasks, now.Add(time.Minute))
		if got := tasks[0].Usage.Idle; got != want {
			t.Errorf("idle for %s, want %s", got, want)
		}
	}
	uses.add("web", 1, now)
	uses.prune(nil)
	expectIdle(0)
	uses.add("web", -1, now)
	expectIdle(time.Minute)
	uses.prune(nil)
	expectIdle(time.Hour)
}
