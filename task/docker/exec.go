package docker

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/client"
	"github.com/docker/docker/pkg/stdcopy"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
)

// Exec is an additional command that runs in a task's container, as with docker exec.
type Exec struct {
	engine *client.Client
	id     string
	tty    bool
	conn   types.HijackedResponse // the zero value if the command is detached
	detach bool
	// leaveGate tells the execGate that pauses need not wait for the command.
	leaveGate func()

	sizing sync.WaitGroup
	once   sync.Once
	closed chan struct{}
	ended  atomic.Bool
}

// Commands runs commands in the containers of tasks.
type Commands struct {
	conn  *Connection
	files *TaskFiles
	gate  execGate
}

// taskContainer returns the engine client and the ID of a task's container.
func (cn *Connection) taskContainer(ctx context.Context, taskID string) (*client.Client, string, error) {
	found, err := cn.find(ctx, labelTaskID+"="+taskID)
	if err != nil {
		return nil, "", err
	}
	if len(found) == 0 {
		return nil, "", &engineError{text: "task " + taskID + " has no container", kind: errdefs.ErrNotFound}
	}
	c, err := cn.engine(ctx)
	return c, found[0].ID, err
}

// Exec starts a command in a task's container, after a pause of the container has ended. The caller must close the returned Exec.
func (cm *Commands) Exec(ctx context.Context, taskID string, o api.ExecOptions) (*Exec, error) {
	c, id, err := cm.conn.taskContainer(ctx, taskID)
	if err != nil {
		return nil, err
	}
	x := &Exec{engine: c, tty: o.TTY, detach: o.Detach, closed: make(chan struct{})}
	var size *[2]uint // engines with API 1.42 or later accept the terminal size when the exec is created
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
	start := &execStart{containerID: id, isPending: x.isStarting}
	x.leaveGate = func() { cm.gate.leave(start) }
	if err := cm.gate.enter(ctx, start); err != nil {
		return nil, err
	}
	if o.Detach {
		defer x.leaveGate() // For a detached command, the engine responds after the start.
		return x, translateError(c.ContainerExecStart(ctx, x.id, container.ExecStartOptions{Detach: true, Tty: o.TTY}))
	}
	if x.conn, err = c.ContainerExecAttach(ctx, x.id, container.ExecAttachOptions{Tty: o.TTY, ConsoleSize: size}); err != nil {
		x.Close()
		return nil, translateError(err)
	}
	if size != nil {
		x.sizing.Go(func() { x.firstSize(ctx, o.Size) })
	}
	return x, nil
}

// isStarting reports whether the runtime has yet to start the command. The engine reports it as running before that.
func (x *Exec) isStarting(ctx context.Context) bool {
	select {
	case <-x.closed:
		return false
	default:
	}
	in, err := x.engine.ContainerExecInspect(ctx, x.id)
	return err == nil && in.Pid == 0 && in.ExitCode == 0
}

// firstSize sets the initial size of the terminal, and retries until the terminal exists. Retries are needed
// because the engine responds before the command has started.
func (x *Exec) firstSize(ctx context.Context, s api.Size) {
	for x.Resize(ctx, s) != nil {
		select {
		case <-time.After(execPollInterval):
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

// CloseWrite closes the command's standard input.
func (x *Exec) CloseWrite() error {
	if x.detach {
		return nil
	}
	return x.conn.CloseWrite()
}

// Output copies the command's output to stdout and stderr until the command exits. With a TTY, all output
// goes to stdout.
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
	// exitTime is how long the engine may still report an exec command as running after the command's output
	// has ended. The engine closes the output streams before it records the exit.
	exitTime         = 5 * time.Second
	execPollInterval = 20 * time.Millisecond
)

// Result returns the command's exit code. It must be called after the end of the
// output.
func (x *Exec) Result(ctx context.Context) (int, error) {
	if x.detach {
		return 0, nil
	}
	ctx, cancel := context.WithTimeout(ctx, exitTime)
	defer cancel()
	for range notify.NowAndEvery(ctx, execPollInterval) {
		in, err := x.engine.ContainerExecInspect(ctx, x.id)
		switch {
		case err != nil:
			return 0, fmt.Errorf("get the exit code of the command: %w", translateError(err))
		case !in.Running:
			x.ended.Store(true)
			return in.ExitCode, nil
		}
	}
	return 0, errors.New("the command closed its output, but is still running")
}

// Close releases the resources of an exec command. If the command is still running, Close only closes its
// input and output, because the engine has no API to kill it. A command with a TTY also gets a hangup signal.
func (x *Exec) Close() {
	x.once.Do(func() {
		close(x.closed)
		x.leaveGate()
		if x.conn.Conn != nil {
			x.conn.Close()
		}
		x.hangUp()
	})
	x.sizing.Wait()
}

// hangUp sends SIGHUP to an exec command with a TTY, as the kernel does when a terminal closes. A shell then
// exits together with the programs that it runs. The engine has no API for this, and would leave the command
// waiting forever.
func (x *Exec) hangUp() {
	if !x.tty || x.detach || x.ended.Load() {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), exitTime)
	defer cancel()
	in, err := x.engine.ContainerExecInspect(ctx, x.id)
	if err != nil || !in.Running || !inContainer(in.Pid, in.ContainerID) {
		return
	}
	if p, err := os.FindProcess(in.Pid); err == nil {
		_ = p.Signal(syscall.SIGHUP) // fails if the command has just exited
	}
}

// inContainer reports whether the process with this PID on this machine belongs to the given container. The
// check is needed because the PIDs that an engine reports may differ from the PIDs that this daemon sees.
func inContainer(pid int, id string) bool {
	groups, err := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", pid))
	return err == nil && pid > 1 && id != "" && bytes.Contains(groups, []byte(id))
}
