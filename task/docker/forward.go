package docker

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"syscall"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/client"
)

// forwardDialTimeout limits how long a task may take to accept a forwarded connection.
const forwardDialTimeout = 10 * time.Second

// RunningTask is the running container of a task, for shoal port-forward, cp and debug.
type RunningTask struct {
	tools     *Tools
	engine    *client.Client
	container container.InspectResponse
}

// RunningTask finds the container of a task. The error is of the kind "unavailable" if the container is not running.
func (ts *Tools) RunningTask(ctx context.Context, taskID string) (*RunningTask, error) {
	c, id, err := ts.conn.taskContainer(ctx, taskID)
	t := &RunningTask{tools: ts, engine: c}
	if err == nil {
		t.container, err = ts.copies.inspectDuringCopy(ctx, c, id)
	}
	if errdefs.IsNotFound(err) || err == nil && !t.container.State.Running {
		return nil, errdefs.ErrUnavailable.WithMessage("the container is not running")
	}
	return t, translateError(err)
}

// Dial connects to a TCP port of the task. The error is of the kind "conflict" if the task does not accept the connection.
func (t *RunningTask) Dial(ctx context.Context, port uint16) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, forwardDialTimeout)
	defer cancel()
	conn, err := t.dial(ctx, port)
	switch {
	case errors.Is(err, syscall.ECONNREFUSED):
		return nil, errdefs.ErrConflict.WithMessage(fmt.Sprintf("nothing listens on TCP port %d", port))
	case err != nil:
		return nil, errdefs.ErrConflict.WithMessage(fmt.Sprintf("cannot connect to TCP port %d: %v", port, err))
	}
	return conn, nil
}

var errProcessNotVisible = errors.New("the shoal daemon cannot see the container's process")

func (t *RunningTask) dial(ctx context.Context, port uint16) (conn net.Conn, err error) {
	conn, err = dialInside(ctx, t.container.State.Pid, t.container.ID, port)
	// Runtimes such as gVisor have their own network stack, which is reachable only at the container's IP addresses.
	mayBeSandboxed := t.container.HostConfig.Runtime != "runc"
	if err == nil || !mayBeSandboxed && !errors.Is(err, errProcessNotVisible) {
		return conn, err
	}
	networks := t.container.NetworkSettings.Networks
	for _, name := range slices.Sorted(maps.Keys(networks)) {
		if ip := networks[name].IPAddress; ip != "" {
			return t.tools.network.Dial(ctx, "tcp", net.JoinHostPort(ip, strconv.Itoa(int(port))))
		}
	}
	return nil, err
}
