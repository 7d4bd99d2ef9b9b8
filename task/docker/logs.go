package docker

import (
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task/logstore"
)

// Logs chooses the log settings of containers, and reads their logs.
type Logs struct {
	conn    *Connection
	log     *zap.Logger
	probing sync.Mutex // probing is held while the container of engineDefaults exists.
}

// DescribeLog implements logstore.Engine.
func (lg *Logs) DescribeLog(ctx context.Context, id string) (logstore.Container, error) {
	c, err := lg.conn.engine(ctx)
	if err != nil {
		return logstore.Container{}, err
	}
	in, err := c.ContainerInspect(ctx, id)
	if err != nil {
		return logstore.Container{}, translateError(err)
	}
	if in.Config == nil || in.State == nil || in.HostConfig == nil {
		return logstore.Container{}, fmt.Errorf("the engine's description of container %s is incomplete", id)
	}
	labels, driver := in.Config.Labels, in.HostConfig.LogConfig
	out := logstore.Container{
		ID:      id,
		TaskID:  labels[labelTaskID],
		Name:    strings.TrimSuffix(labels[labelTaskName], "."+labels[labelTaskID]),
		Service: api.LoggedService{ID: labels[labelServiceID], Name: labels[labelServiceName], Stack: labels[api.StackLabel]},
		TTY:     in.Config.Tty,
		Running: in.State.Running,
	}
	out.Created, _ = time.Parse(time.RFC3339Nano, in.Created) // Without the time, a gap may be marked needlessly.
	isFileName := out.Service.ID != "" && !strings.ContainsAny(out.Service.ID, "./")
	if !isFileName || driver.Type == "none" {
		out.Skip = true
		return out, nil
	}
	files, _ := strconv.Atoi(driver.Config["max-file"])
	switch {
	case driver.Type != "json-file", driver.Config["max-size"] != "" && files < 2: // A single file is deleted when it is full.
		out.Follow = true
	case in.LogPath != "":
		// The engine's files may be out of reach, for example if shoal runs in a container.
		if _, err := os.ReadDir(filepath.Dir(in.LogPath)); err != nil {
			out.Follow = true
		} else {
			out.LogPath, out.MaxFiles = in.LogPath, max(files, 1)
		}
	}
	return out, nil
}

// ContainerLog implements logstore.Engine.
func (lg *Logs) ContainerLog(ctx context.Context, id string, since time.Time, follow bool) (io.ReadCloser, error) {
	c, err := lg.conn.engine(ctx)
	if err != nil {
		return nil, err
	}
	body, err := c.ContainerLogs(ctx, id, container.LogsOptions{
		ShowStdout: true, ShowStderr: true, Timestamps: true, Details: true, Follow: follow, Since: since.Format(time.RFC3339Nano),
	})
	if errdefs.IsNotImplemented(err) { // The log driver does not support reading.
		return nil, err
	}
	return body, translateError(err)
}

// Logs returns the output of a task's container in Docker's log format: raw if the container has a TTY, and
// otherwise with stdout and stderr multiplexed.
func (lg *Logs) Logs(ctx context.Context, taskID string, o api.LogOptions) (logs io.ReadCloser, tty bool, err error) {
	found, err := lg.conn.find(ctx, labelTaskID+"="+taskID)
	if err != nil {
		return nil, false, err
	}
	if len(found) == 0 {
		return nil, false, &engineError{text: "task " + taskID + " has no container", kind: errdefs.ErrNotFound}
	}
	c, err := lg.conn.engine(ctx)
	if err != nil {
		return nil, false, err
	}
	in, err := c.ContainerInspect(ctx, found[0].ID)
	if err != nil {
		return nil, false, translateError(err)
	}
	logs, err = c.ContainerLogs(ctx, in.ID, container.LogsOptions{
		ShowStdout: o.Stdout, ShowStderr: o.Stderr, Follow: o.Follow, Timestamps: o.Timestamps,
		Details: o.Details, Since: o.Since, Until: o.Until, Tail: o.Tail,
	})
	if err != nil {
		return nil, false, translateError(err)
	}
	return logs, in.Config != nil && in.Config.Tty, nil
}
