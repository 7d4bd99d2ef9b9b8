package docker

import (
	"context"
	"io"
	"time"

	"github.com/docker/docker/api/types"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/client"
	"github.com/docker/docker/pkg/stdcopy"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Attached is a connection to the standard streams of the main process in a task's container.
type Attached struct {
	engine *client.Client
	id     string
	tty    bool
	conn   types.HijackedResponse
}

// noDetachKeys is an unlikely key sequence that replaces the engine's default detach keys, Ctrl-P Ctrl-Q. The
// default keys would close the connection and swallow a key that shells use. The engine has no option to
// disable detach keys.
const noDetachKeys = "ctrl-^,ctrl-@,ctrl-],ctrl-@,ctrl-^"

// Attach connects to the container of a task. If the container has not started yet, no output is missed. The
// caller must close the connection.
func (cm *Commands) Attach(ctx context.Context, taskID string, o api.ExecOptions) (*Attached, error) {
	c, id, err := cm.conn.taskContainer(ctx, taskID)
	if err != nil {
		return nil, err
	}
	return attachTo(ctx, c, id, o.TTY, o.Stdin)
}

func attachTo(ctx context.Context, c *client.Client, id string, tty, stdin bool) (a *Attached, err error) {
	a = &Attached{engine: c, id: id, tty: tty}
	a.conn, err = c.ContainerAttach(ctx, a.id, container.AttachOptions{Stream: true, Stdin: stdin, Stdout: true, Stderr: true, DetachKeys: noDetachKeys})
	if err != nil {
		return nil, translateError(err)
	}
	return a, nil
}

// Write sends input to the command.
func (a *Attached) Write(p []byte) (int, error) { return a.conn.Conn.Write(p) }

// CloseWrite closes the command's standard input.
func (a *Attached) CloseWrite() error { return a.conn.CloseWrite() }

// Output copies the command's output to stdout and stderr until the command exits. With a TTY, all output
// goes to stdout.
func (a *Attached) Output(stdout, stderr io.Writer) (err error) {
	if a.tty {
		_, err = io.Copy(stdout, a.conn.Reader)
	} else {
		_, err = stdcopy.StdCopy(stdout, stderr, a.conn.Reader)
	}
	return err
}

// Resize sets the size of the terminal. It fails unless the container runs.
func (a *Attached) Resize(ctx context.Context, s api.Size) error {
	return translateError(a.engine.ContainerResize(ctx, a.id, container.ResizeOptions{Height: s.Height, Width: s.Width}))
}

// Signal sends the command a signal.
func (a *Attached) Signal(ctx context.Context, signal string) error {
	return translateError(a.engine.ContainerKill(ctx, a.id, signal))
}

// stopRequestTimeout is how long Stop waits for the engine's response. The engine continues to stop the container
// after the request times out.
const stopRequestTimeout = time.Second

// Stop asks the engine to stop the container, and returns without waiting for the stop grace period to end.
func (a *Attached) Stop() {
	ctx, cancel := context.WithTimeout(context.Background(), stopRequestTimeout)
	defer cancel()
	// if this fails, the worker stops the container when the task is removed
	_ = a.engine.ContainerStop(ctx, a.id, container.StopOptions{})
}

// Close ends the connection.
func (a *Attached) Close() { a.conn.Close() }
