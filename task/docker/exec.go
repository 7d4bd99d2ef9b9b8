package docker

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/client"
	"github.com/docker/docker/pkg/stdcopy"

	"shoal/internal/api"
	"shoal/internal/notify"
)

// Exec is an additional command in a task's container.
type Exec struct {
	engine *client.Client
	id     string
	tty    bool
	conn   types.HijackedResponse // zero if detached
	detach bool

	sizing sync.WaitGroup
	once   sync.Once
	closed chan struct{}
	ended  atomic.Bool
}

// taskContainer returns the engine, and the ID of a task's container on it.
func (e *Executor) taskContainer(ctx context.Context, taskID string) (*client.Client, string, error) {
	found, err := e.find(ctx, labelTaskID+"="+taskID)
	if err != nil {
		return nil, "", err
	}
	if len(found) == 0 {
		return nil, "", &engineError{text: "task " + taskID + " has no container", kind: errdefs.ErrNotFound}
	}
	c, err := e.engine(ctx)
	return c, found[0].ID, err
}

// Exec starts a command in a task's container. The caller must close it.
func (e *Executor) Exec(ctx context.Context, taskID string, o api.ExecOptions) (*Exec, error) {
	c, id, err := e.taskContainer(ctx, taskID)
	if err != nil {
		return nil, err
	}
	x := &Exec{engine: c, tty: o.TTY, detach: o.Detach, closed: make(chan struct{})}
	var size *[2]uint // engines from API 1.42 accept it at creation
	if o.Size != (api.Size{}) {
		size = &[2]uint{o.Size.Height, o.Size.Width}
	}
	made, err := c.ContainerExecCreate(ctx, id, container.ExecOptions{
		User: o.User, Privileged: o.Privileged, Tty: o.TTY, Env: o.Env, WorkingDir: o.Dir, Cmd: o.Cmd, ConsoleSize: size,
		AttachStdin: o.Stdin && !o.Detach, AttachStdout: !o.Detach, AttachStderr: !o.Detach,
	})
	if err != nil {
		return nil, translateError(err)
	}
	x.id = made.ID
	if o.Detach {
		return x, translateError(c.ContainerExecStart(ctx, x.id, container.ExecStartOptions{Detach: true, Tty: o.TTY}))
	}
	if x.conn, err = c.ContainerExecAttach(ctx, x.id, container.ExecAttachOptions{Tty: o.TTY, ConsoleSize: size}); err != nil {
		return nil, translateError(err)
	}
	if size != nil {
		x.sizing.Go(func() { x.firstSize(ctx, o.Size) })
	}
	return x, nil
}

// firstSize sets the terminal's size as soon as it exists: an engine answers before the
// command has started.
func (x *Exec) firstSize(ctx context.Context, s api.Size) {
	for x.Resize(ctx, s) != nil {
		select {
		case <-time.After(exitLook):
		case <-ctx.Done():
			return
		case <-x.closed:
			return
		}
	}
}

// Write sends input to the command.
func (x *Exec) Write(p []byte) (int, error) {
	if x.detach {
		return len(p), nil
	}
	return x.conn.Conn.Write(p)
}

// CloseWrite ends the command's input.
func (x *Exec) CloseWrite() error {
	if x.detach {
		return nil
	}
	return x.conn.CloseWrite()
}

// Output copies what the command writes, until it has ended. A terminal has one
// stream.
func (x *Exec) Output(stdout, stderr io.Writer) error {
	if x.detach {
		return nil
	}
	var err error
	if x.tty {
		_, err = io.Copy(stdout, x.conn.Reader)
	} else {
		_, err = stdcopy.StdCopy(stdout, stderr, x.conn.Reader)
	}
	return err
}

// Resize sets the size of the command's terminal.
func (x *Exec) Resize(ctx context.Context, s api.Size) error {
	return translateError(x.engine.ContainerExecResize(ctx, x.id, container.ResizeOptions{Height: s.Height, Width: s.Width}))
}

const (
	// exitTime bounds how long the engine may report the command as running after the
	// end of its output: it closes the streams before it records the exit.
	exitTime = 5 * time.Second
	exitLook = 20 * time.Millisecond
)

// Result returns the command's exit code. It must be called after the end of the
// output.
func (x *Exec) Result(ctx context.Context) (int, error) {
	if x.detach {
		return 0, nil
	}
	ctx, cancel := context.WithTimeout(ctx, exitTime)
	defer cancel()
	for range notify.NowAndEvery(ctx, exitLook) {
		in, err := x.engine.ContainerExecInspect(ctx, x.id)
		switch {
		case err != nil:
			return 0, fmt.Errorf("ask how the command ended: %w", translateError(err))
		case !in.Running:
			x.ended.Store(true)
			return in.ExitCode, nil
		}
	}
	return 0, errors.New("the command closed its output and runs on")
}

// Close releases the command. If it still runs, its input and output are closed; an
// engine cannot kill it. One with a terminal learns that this is gone.
func (x *Exec) Close() {
	x.once.Do(func() {
		close(x.closed)
		if x.conn.Conn != nil {
			x.conn.Close()
		}
		x.hangUp()
	})
	x.sizing.Wait()
}
