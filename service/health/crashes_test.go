package health

import (
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestRepeatedCrash(t *testing.T) {
	start := time.Date(2030, 1, 2, 3, 0, 0, 0, time.UTC)
	at := func(seconds int) time.Time { return start.Add(time.Duration(seconds) * time.Second) }
	task := func(id string, state swarm.TaskState, created, changed int) *api.Task {
		return &api.Task{
			Meta:         api.Meta{ID: id, CreatedAt: at(created), UpdatedAt: at(changed)},
			Revision:     "v2",
			NodeID:       "n1",
			DesiredState: swarm.TaskStateRunning,
			Status:       swarm.TaskStatus{State: state, Timestamp: at(changed), ContainerStatus: &swarm.ContainerStatus{}},
		}
	}
	database := func(runsSince int) []StoredService {
		return []StoredService{{Service: &api.Service{}, Tasks: []*api.Task{task("db", swarm.TaskStateRunning, -100, runsSince)}}}
	}
	second := func(q *CrashQuery) *api.Task { return q.Tasks[1] }
	for name, c := range map[string]struct {
		change  func(q *CrashQuery)
		now     int
		broken  bool
		recheck time.Time
	}{
		"two crashes":      {change: func(*CrashQuery) {}, now: 41, broken: true},
		"one crash":        {change: func(q *CrashQuery) { q.Tasks = q.Tasks[:1] }, now: 60},
		"two replicas":     {change: func(q *CrashQuery) { second(q).Slot = 2 }, now: 60},
		"another revision": {change: func(q *CrashQuery) { second(q).Revision = "v1" }, now: 60},
		"earlier tasks":    {change: func(q *CrashQuery) { q.Since = at(1) }, now: 60},
		"a lost host":      {change: func(q *CrashQuery) { second(q).Resumable = true }, now: 60},
		"a reboot": {now: 60, change: func(q *CrashQuery) {
			second(q).SetError("task: non-zero exit (255)", api.Reason{Code: api.ReasonInterrupted})
		}},
		"a step that completes": {change: func(q *CrashQuery) { second(q).Status.State = swarm.TaskStateComplete }, now: 60},
		"a server that exits with 0": {now: 60, broken: true, change: func(q *CrashQuery) {
			second(q).Status.State = swarm.TaskStateComplete
			q.Service.Spec.EndpointSpec = &swarm.EndpointSpec{Ports: []swarm.PortConfig{{TargetPort: 80}}}
		}},
		"a dependency that runs":          {change: func(q *CrashQuery) { q.Dependencies = database(-5) }, now: 60, broken: true},
		"a dependency that may be down":   {change: func(q *CrashQuery) { q.Dependencies = database(-5) }, now: 41, recheck: at(45)},
		"a dependency that was restarted": {change: func(q *CrashQuery) { q.Dependencies = database(15) }, now: 60},
		"a dependency on a lost host": {now: 60, change: func(q *CrashQuery) {
			q.Dependencies = database(-5)
			q.Dependencies[0].Tasks[0].NodeID = "lost"
		}},
	} {
		q := CrashQuery{Revision: "v2", Since: start, NodeDown: func(id string) bool { return id == "lost" }}
		q.Service = &api.Service{}
		q.Tasks = []*api.Task{task("a", swarm.TaskStateFailed, 0, 20), task("b", swarm.TaskStateFailed, 20, 40)}
		c.change(&q)
		found := FindCrashes(q, at(c.now))
		if found.IsRepeated != c.broken || c.broken && found.Last.ID != "b" || !found.Recheck.Equal(c.recheck) {
			t.Errorf("%s: got %+v", name, found)
		}
	}
}
