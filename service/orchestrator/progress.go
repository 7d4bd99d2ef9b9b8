package orchestrator

import (
	"cmp"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/rules/scheduler"
)

// failures counts the failed attempts among the tasks of one job run. Old tasks are deleted from the task
// history, so each task records the number of attempts that came before it.
func failures(tasks []*api.Task) (n uint64) {
	slots := map[slotKey]uint64{}
	for _, t := range tasks {
		failed := t.RestartCount
		if failedAttempt(&task{Task: t}) {
			failed++
		}
		slots[keyOf(t)] = max(slots[keyOf(t)], failed)
	}
	for _, failed := range slots {
		n += failed
	}
	return n
}

// RunProgress summarizes the progress of an unfinished job run, based on the tasks of the run.
func RunProgress(r api.Run, tasks []*api.Task, node func(id string) (*api.Node, bool), now time.Time) api.RunSummary {
	sum := api.RunSummary{Run: r, State: api.RunRunning}
	sum.Failures = max(r.Failures, failures(tasks))
	var last time.Time
	working, waits, away := false, "", ""
	for _, t := range tasks {
		switch n, _ := node(t.NodeID); {
		case failedAttempt(&task{Task: t}):
			if t.Status.Err != "" && !t.Status.Timestamp.Before(last) {
				sum.Err, last = t.Status.Err, t.Status.Timestamp
			}
		case !scheduler.Wanted(t) || api.Terminal(t.Status.State):
		case t.DesiredState == swarm.TaskStateReady && t.NotBefore.After(now):
			if sum.RetryAt.IsZero() || t.NotBefore.Before(sum.RetryAt) {
				sum.RetryAt = t.NotBefore
			}
			if sum.Err == "" {
				sum.Err = t.StatusReason().Cause // the failed task may already have been deleted from the task history
			}
		case t.DesiredState == swarm.TaskStateReady && t.Status.State == swarm.TaskStateReady:
			waits = "an earlier task has not ended yet"
		case n != nil && n.HostUp:
			working, away = true, "the daemon on "+nameOf(n)+" does not respond; the task keeps running there"
		case n != nil && n.Status.State == swarm.NodeStateDown:
			waits = "node " + nameOf(n) + " is down"
		case t.NodeID == "" && t.Status.Err != "":
			waits = t.Status.Err
		default:
			working = true
		}
	}
	switch {
	case working:
		sum.Err, sum.RetryAt = cmp.Or(away, sum.Err), time.Time{}
	case waits != "":
		sum.State, sum.Err, sum.RetryAt = api.RunWaiting, waits, time.Time{}
	case !sum.RetryAt.IsZero():
		sum.State = api.RunRetrying
	}
	return sum
}
