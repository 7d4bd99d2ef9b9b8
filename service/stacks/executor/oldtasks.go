package executor

import (
	"context"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/service/deploy/decide"
	"github.com/shoal-cluster/shoal/service/deploy/observe"
)

// maxStopWait limits how long a deployment waits for old tasks to exit. They have got their stop signal by then, and a long
// stop_grace_period must not delay the result.
const maxStopWait = time.Second

// awaitOldTasks waits until the tasks that the deployment has replaced have exited. With start-first, the last old task is
// told to stop only at the end of the monitor period, which is also the end of the update.
func (w *waiter) awaitOldTasks(ctx context.Context) {
	isChanged := func(t swarm.Task) bool {
		return slices.ContainsFunc(w.Followers, func(f *decide.Follower) bool { return f.ID == t.ServiceID && f.Changed() })
	}
	isStopping := func(t swarm.Task) bool {
		return t.DesiredState == swarm.TaskStateShutdown && t.Status.State == swarm.TaskStateRunning && isChanged(t)
	}
	if !slices.ContainsFunc(w.Followers, (*decide.Follower).Changed) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, maxStopWait)
	defer cancel()
	filter := observe.StackFilter(w.stack.Name)
	filter.Add("desired-state", string(swarm.TaskStateShutdown))
	for {
		tasks, err := observe.TasksOf(ctx, w.cluster, filter)
		if err != nil || !slices.ContainsFunc(tasks, isStopping) || w.awaitChange(ctx) != nil {
			return
		}
	}
}
