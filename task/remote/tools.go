package remote

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/session"
	"github.com/shoal-cluster/shoal/cluster/tunnel"
	"github.com/shoal-cluster/shoal/task/docker"
)

var toolCall = session.Duplex[api.ToolRequest]{Name: "tool", IsDirect: true}

// OpenTool starts a port forward, a copy or a debug container on a task's node.
func OpenTool(ctx context.Context, s *session.Server, nodeID string, r api.ToolRequest) (io.ReadWriteCloser, error) {
	return toolCall.Open(ctx, s, nodeID, r)
}

// tool runs a tool on a task of this node. If it fails before its first write, the leader can still try another task.
func (n *Node) tool(ctx context.Context, r api.ToolRequest, in io.ReadCloser, w io.Writer) error {
	if r.Import != nil {
		return n.importVolume(ctx, *r.Import, in, w)
	}
	task, err := n.Engine.Tools.RunningTask(ctx, r.TaskID)
	if err != nil {
		return err
	}
	var conn net.Conn
	if r.Forward != nil {
		if conn, err = task.Dial(ctx, r.Forward.Port); err != nil {
			return err
		}
		defer conn.Close()
	}
	if _, err := w.Write(nil); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	run := &toolRun{task: task, stream: tunnel.Node(in, w)}
	defer run.helpers.Wait()
	defer run.stream.Close()
	run.helpers.Go(func() {
		<-run.stream.Done()
		cancel()
	})
	switch {
	case r.Forward != nil:
		return run.stream.Finish(0, run.forward(ctx, conn))
	case r.Copy != nil:
		return run.stream.Finish(0, run.copy(ctx, *r.Copy))
	case r.Signal != nil:
		return run.stream.Finish(0, task.Signal(ctx, r.Signal.Signal))
	case r.Processes != nil:
		return run.stream.Finish(0, task.WriteProcesses(ctx, run.stream))
	case r.Debug != nil:
		return run.stream.Finish(run.debug(ctx, r))
	}
	return errdefs.ErrNotImplemented.WithMessage("the node does not support this command")
}

// toolRun is one use of a tool on this node.
type toolRun struct {
	task    *docker.RunningTask
	stream  *tunnel.Stream
	helpers sync.WaitGroup // The helpers exit when the stream is closed.
}

func (t *toolRun) forward(ctx context.Context, conn net.Conn) error {
	defer context.AfterFunc(ctx, func() { tunnel.Reset(conn) })()
	delivered := make(chan error, 1)
	t.helpers.Go(func() { delivered <- t.stream.Deliver(conn) })
	if t.stream.Send(conn) != nil || <-delivered != nil {
		tunnel.Reset(conn)
		return errors.New("the task has reset the connection")
	}
	return nil
}

func (t *toolRun) debug(ctx context.Context, r api.ToolRequest) (exitCode int, err error) {
	return t.task.Debug(ctx, r, t.stream.ErrorWriter(), func(c *docker.Attached) error {
		if err := t.stream.Started(); err != nil {
			return err
		}
		if r.Debug.Stdin {
			t.helpers.Go(func() {
				_, _ = io.Copy(c, t.stream) // The command need not read all its input.
				_ = c.CloseWrite()
			})
		}
		if r.Debug.TTY {
			t.helpers.Go(func() { t.followSize(ctx, c, r.Debug.Size) })
		}
		return c.Output(t.stream, t.stream.ErrorWriter())
	})
}

func (t *toolRun) followSize(ctx context.Context, c *docker.Attached, size api.Size) {
	for {
		_ = c.Resize(ctx, size) // Resizing fails if the command has exited.
		select {
		case size = <-t.stream.Sizes:
		case <-ctx.Done():
			return
		}
	}
}

// copyStallTimeout ends a copy that makes no progress, because the engine runs no health checks or commands during a copy.
const copyStallTimeout = time.Minute

func (t *toolRun) copy(ctx context.Context, o api.CopyOptions) (err error) {
	ctx, cancel := t.task.BeginCopy(ctx)
	defer cancel(nil)
	stalled := time.AfterFunc(copyStallTimeout, func() { cancel(fmt.Errorf("the copy was canceled: it made no progress for %s", copyStallTimeout)) })
	defer stalled.Stop()
	client := progressWatcher{t.stream, stalled}
	if o.ToTask {
		err = t.task.CopyTo(ctx, o, client)
	} else {
		out := bufio.NewWriterSize(client, tunnel.ChunkSize)
		err = t.task.CopyFrom(ctx, o, out, func(warning string) { fmt.Fprint(t.stream.ErrorWriter(), warning) })
		err = cmp.Or(err, out.Flush())
	}
	if err != nil {
		return cmp.Or(context.Cause(ctx), err)
	}
	return nil
}

// progressWatcher restarts a timer at each read and write.
type progressWatcher struct {
	stream  io.ReadWriter
	stalled *time.Timer
}

func (w progressWatcher) Read(p []byte) (int, error) {
	w.stalled.Reset(copyStallTimeout)
	return w.stream.Read(p)
}

func (w progressWatcher) Write(p []byte) (int, error) {
	w.stalled.Reset(copyStallTimeout)
	return w.stream.Write(p)
}
