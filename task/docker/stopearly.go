package docker

import (
	"cmp"
	"context"
	"math"
	"slices"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/task/initprocess"
)

// The kernel drops a signal for a container's process 1 if that process has no handler. The container then runs on as
// before until its grace period ends. That time helps only its open connections, and the data that it writes.

// connectionPoll is how often the node checks whether such a container still has connections.
const connectionPoll = 100 * time.Millisecond

// stopOptions returns the options that stop a container. If its stop signal has no effect, stopOptions waits for its
// connections to close, and the options kill it at once.
func stopOptions(ctx context.Context, c *client.Client, id string) container.StopOptions {
	in, err := c.ContainerInspect(ctx, id)
	if err != nil || !mayStopEarly(&in) {
		return container.StopOptions{} // The request to stop reports the error.
	}
	process := initprocess.Of(in.ID, in.State.Pid)
	signal := cmp.Or(in.Config.StopSignal, "SIGTERM")
	end := time.Now().Add(api.DefaultStopGrace)
	for time.Now().Before(end) && process.Ignores(signal) {
		if !process.HasConnections() {
			return container.StopOptions{Timeout: new(0)}
		}
		if !notify.Sleep(ctx, connectionPoll) {
			break
		}
	}
	secondsLeft := math.Ceil(max(0, time.Until(end).Seconds()))
	return container.StopOptions{Timeout: new(int(secondsLeft))}
}

// mayStopEarly reports whether a running container has the default grace period, and can write no volume or host path.
func mayStopEarly(in *container.InspectResponse) bool {
	if in.ContainerJSONBase == nil || in.State == nil || in.Config == nil {
		return false
	}
	isWritable := func(m container.MountPoint) bool { return m.RW && m.Type != mount.TypeTmpfs }
	return in.State.Running && in.Config.StopTimeout == nil && !slices.ContainsFunc(in.Mounts, isWritable)
}
