package deploy

import (
	"context"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/service/deploy/decide"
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
	filter := StackFilter(w.stack.Name)
	filter.Add("desired-state", string(swarm.TaskStateShutdown))
	notify.Until(ctx, pollInterval/2, func() bool {
		tasks, err := w.docker.TaskList(ctx, swarm.TaskListOptions{Filters: filter})
		return err != nil || !slices.ContainsFunc(tasks, isStopping)
	})
}
