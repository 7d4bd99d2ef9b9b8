package observe

import (
	"os"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/service/health"
)

func TestDiagnosisPointsToTheUpgradeOfPostgreSQL(t *testing.T) {
	const page = "docs/guides/postgresql-upgrade.md"
	if _, err := os.Stat("../../../" + page); err != nil {
		t.Error(err)
	}
	const server = "FATAL:  database files are incompatible with server\n"
	const entrypoint = "there appears to be PostgreSQL data in:\n  /var/lib/postgresql/data"
	for name, c := range map[string]struct {
		state swarm.TaskState
		log   string
		want  bool
	}{
		"server":                  {swarm.TaskStateFailed, server, true},
		"above the shown excerpt": {swarm.TaskStateFailed, entrypoint + strings.Repeat("\nadvice", 2*lastLines), true},
		"mount without data":      {swarm.TaskStateFailed, entrypoint + " (unused mount/volume)\n", false},
		"another failure":         {swarm.TaskStateFailed, "FATAL:  could not write to file\n", false},
		"task that has continued": {swarm.TaskStateRunning, server, false},
	} {
		task := swarm.Task{
			NodeID: "n1", Spec: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{TTY: true}},
			Status: swarm.TaskStatus{State: c.state, ContainerStatus: &swarm.ContainerStatus{ContainerID: "c1"}},
		}
		cause, _ := Diagnose(t.Context(), fakeCluster{log: c.log}, "db", task, health.Update{}, "")
		if got := strings.Contains(cause[len(cause)-1], page); got != c.want {
			t.Errorf("%s:\n%s", name, strings.Join(cause, "\n"))
		}
	}
}
