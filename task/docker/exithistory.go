package docker

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/events"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/task"
)

// explainExit finds out whether a signal has ended a container that exited with 0 before the current stream of events
// began, for example while the daemon was stopped. The engine keeps its last events until it exits.
func (cn *Connection) explainExit(ctx context.Context, c *client.Client, in *container.InspectResponse, out *task.Container) error {
	watchedSince := cn.watchedSince.Load()
	succeeded := in.State != nil && in.State.Status == container.StateExited && in.State.ExitCode == 0
	if !succeeded || out.Signalled || watchedSince == nil || !out.FinishedAt.Before(*watchedSince) {
		return nil
	}
	messages, errs := c.Events(ctx, events.ListOptions{
		Since:   "1",
		Until:   time.Now().Format(time.RFC3339Nano),
		Filters: filters.NewArgs(filters.Arg("type", string(events.ContainerEventType)), filters.Arg("container", in.ID)),
	})
	out.ExitForgotten = true
	for {
		select {
		case m := <-messages:
			switch m.Action {
			case events.ActionStart: // Earlier signals were sent to another process.
				out.Signalled = false
			case events.ActionKill:
				out.Signalled = out.Signalled || isFatalSignal(m.Actor.Attributes["signal"])
			case events.ActionDie:
				out.ExitForgotten = false
			}
		case err := <-errs:
			if errors.Is(err, io.EOF) && !client.IsErrConnectionFailed(err) {
				return nil
			}
			return translateError(err)
		}
	}
}
