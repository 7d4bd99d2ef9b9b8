package session

import (
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// These are the maximum numbers of tasks whose last lines are in the cluster state.
const (
	maxLastLinesOfService = 100
	maxLastLinesOfCluster = 2000
)

// keepLastLines saves the end of a failed task's output in the task, if there is room. It does not take the room from
// older tasks, because the orchestrator takes the time of a task's last change for the time of its end.
func keepLastLines(v *store.View, t *api.Task, lines []api.LogLine) {
	if len(lines) == 0 || t.Status.State != swarm.TaskStateFailed {
		return
	}
	inService, inCluster := 0, 0
	for other := range v.Tasks.By(store.ByLastLines, "true") {
		inCluster++
		if other.ServiceID == t.ServiceID {
			inService++
		}
	}
	if inService < maxLastLinesOfService && inCluster < maxLastLinesOfCluster {
		reason := t.StatusReason()
		reason.LastLines = api.LimitLastLines(lines)
		t.Reason = &reason
	}
}

// withoutLastLines returns a task for its node, which has the lines already and writes its tasks to disk at each change.
func withoutLastLines(t *api.Task) *api.Task {
	if len(t.LastLines()) == 0 {
		return t
	}
	brief := *t
	brief.Reason = t.Reason.WithoutLastLines()
	return &brief
}
