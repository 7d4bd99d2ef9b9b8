package serviceapi

import (
	"context"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/control/feature"
)

// pullNodeTimeout is how long a pull waits for a node that accepts its task.
const pullNodeTimeout = 5 * time.Second

// Pull pulls an image with a one-off task that is never started. The task follows the service's data, and is
// subject to the same access rules and policies as "shoal run". The result has no error if no node has tried the pull.
func Pull(ctx context.Context, c *control.Control, in feature.Body[endpoint.PullRequest]) (endpoint.PullResult, error) {
	if in.Body.Image == "" {
		return endpoint.PullResult{}, control.Invalid(`field Image is "": name the image to pull`)
	}
	s, err := control.FindService(c.Sees(c.View()), in.Ref)
	if err != nil {
		return endpoint.PullResult{}, err
	}
	if noOneOff(&s.Spec) != "" {
		return endpoint.PullResult{}, nil // The update pulls the image before it stops the old task.
	}
	t, err := NewRun(ctx, c, in.Ref, api.RunOptions{Image: in.Body.Image})
	if err != nil {
		return endpoint.PullResult{}, err
	}
	defer func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), RunLease)
		defer cancel()
		_ = EndRun(ctx, c, t.ID) // After an error, the leader removes the task when its lease expires.
	}()
	return awaitPull(ctx, c, t.ID)
}

func awaitPull(ctx context.Context, c *control.Control, taskID string) (endpoint.PullResult, error) {
	feed := c.Watch(api.KindTask)
	defer feed.Close()
	renew := time.NewTicker(pullNodeTimeout)
	defer renew.Stop()
	isLate := false
	for {
		select {
		case <-ctx.Done():
			return endpoint.PullResult{}, ctx.Err()
		case <-feed.Ready():
		case <-renew.C:
			isLate = true
			if err := RenewRun(ctx, c, taskID); err != nil {
				return endpoint.PullResult{}, err
			}
		}
		v, _, _ := feed.TakeView()
		t, ok := v.Tasks.Get(taskID)
		if ok && t.StatusReason().Code == api.ReasonNoImage {
			return endpoint.PullResult{Error: t.Status.Err}, nil
		}
		if ok && t.Status.State == swarm.TaskStateReady {
			return endpoint.PullResult{IsPulled: true}, nil
		}
		if _, ended := RunResult(v, taskID, c.Now()); ended || isLate && t.NodeID == "" {
			return endpoint.PullResult{}, nil
		}
	}
}
