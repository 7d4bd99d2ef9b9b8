package docker

import (
	"context"
	"io"
	"time"

	"github.com/docker/docker/api/types"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/client"
	"github.com/docker/docker/pkg/stdcopy"

	"shoal/internal/api"
)

// Attached is a connection to the command of a task's container.
type Attached struct {
	engine *client.Client
	id     string
	tty    bool
	conn   types.HijackedResponse
}

// noDetachKeys replaces the engine's Ctrl-P Ctrl-Q, which would end the connection and swallow a key that
// shells use. It cannot be switched off.
const noDetachKeys = "ctrl-^,ctrl-@,ctrl-],ctrl-@,ctrl-^"

// Attach connects to the container of a task. If that has not started yet, no output is missed. The caller
// must close the connection.
func (e *Executor) Attach(ctx context.Context, taskID string, o api.ExecOptions) (*Attached, error) {
	c, id, err := e.taskContainer(ctx, taskID)
	if err != nil {
		return nil, err
	}
	a := &Attached{engine: c, id: id, tty: o.TTY}
	a.conn, err = c.ContainerAttach(ctx, a.id, container.AttachOptions{Stream: true, Stdin: o.Stdin, Stdout: true, Stderr: true, DetachKeys: noDetachKeys})
	if err != nil {
		return nil, translateError(err)
	}
	return a, nil
}

// Write sends input to the command.
func (a *Attached) Write(p []byte) (int, error) { return a.conn.Conn.Write(p) }

// CloseWrite ends the command's input.
func (a *Attached) CloseWrite() error { return a.conn.CloseWrite() }

// Output copies what the command writes, until it has ended. A terminal has one stream.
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

// stopRequest is how long Stop waits for the engine, which goes on without its caller.
const stopRequest = time.Second

// Stop has the engine stop the container, without waiting for the grace period.
func (a *Attached) Stop() {
	ctx, cancel := context.WithTimeout(context.Background(), stopRequest)
	defer cancel()
	_ = a.engine.ContainerStop(ctx, a.id, container.StopOptions{}) // otherwise the worker does, when the task is removed
}

// Close ends the connection.
func (a *Attached) Close() { a.conn.Close() }
