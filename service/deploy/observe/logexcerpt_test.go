package observe

import (
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/service/health"
)

func diagnoseLog(t *testing.T, log string) []string {
	task := swarm.Task{
		ID: "t1", NodeID: "n1", Spec: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{TTY: true}},
		Status: swarm.TaskStatus{ContainerStatus: &swarm.ContainerStatus{ContainerID: "c1"}},
	}
	cause, _ := Diagnose(t.Context(), fakeCluster{log: log}, "web", task, health.Update{}, "")
	return cause[1:]
}

func TestDiagnosisHasTheErrorAboveAStackTrace(t *testing.T) {
	for name, c := range map[string]struct{ failure, frame, end string }{
		"no trace": {failure: "no such table"},
		"Sidekiq":  {failure: `key not found: "URL"`, frame: "/app/job.rb:12:in `block in <top (required)>'\n"},
		"Ruby":     {failure: "a.rb:1:in 'fetch': key not found (KeyError)", frame: "\tfrom a.rb:1:in '<main>'\n"},
		"Java":     {"Caused by: java.io.IOException", "\tat a.Main.run(Main.java:3)\n", "\t... 12 more\n"},
		"Node.js":  {"Error: connect ECONNREFUSED", "    at run (/app/a.js:1:2)\n", "  errno: -111,\n  port: 5432\n}\n\nNode.js v22\n"},
		"PHP":      {"PHP Fatal error: Uncaught Exception", "#0 /app/a.php(3): run()\n", "  thrown in /app/a.php\n"},
		"Go":       {"panic: no URL", "\ngoroutine 1 [running]:\nmain.(*T).run({0x1, 0x2})\n\t/app/a.go:3 +0x1d\nmain.main()\n\t/app/a.go:9\n", ""},
	} {
		got := diagnoseLog(t, strings.Repeat("starting\n", 20)+c.failure+"\n"+strings.Repeat(c.frame, 30)+c.end)
		if !slices.Contains(got, "  | "+c.failure) || len(got) > 15 || got[len(got)-1] != "  full log: shoal service logs t1" {
			t.Errorf("%s:\n%s", name, strings.Join(got, "\n"))
		}
	}
	if got := diagnoseLog(t, "Error\n"+strings.Repeat("  at run\n", 9)); len(got) != 10 {
		t.Errorf("a short log was changed: %q", got)
	}
}
