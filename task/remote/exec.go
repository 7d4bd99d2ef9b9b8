package remote

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"sync"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/bulk"
	"github.com/shoal-cluster/shoal/cluster/session"
	"github.com/shoal-cluster/shoal/task/docker"
)

type execArgs struct {
	TaskID  string
	Options api.ExecOptions
}

// Exec runs a command in a task on the task's node.
func Exec(ctx context.Context, s *session.Server, nodeID, taskID string, opts api.ExecOptions) (io.ReadWriteCloser, error) {
	return execCall.Open(ctx, s, nodeID, execArgs{taskID, opts})
}

// exec runs a command in a task of this node. The command's input and output are sent as frames.
func (n *Node) exec(ctx context.Context, a execArgs, in io.ReadCloser, w io.Writer) error {
	if a.Options.Attach {
		return n.attach(ctx, a, in, w)
	}
	x, err := n.Engine.Commands.Exec(ctx, a.TaskID, a.Options)
	if err != nil {
		return err
	}
	defer context.AfterFunc(ctx, x.Close)() // Closing the exec session unblocks a pending read.
	// The empty write signals that the command has started, because it may print nothing for a long time.
	if _, err := w.Write(nil); err != nil {
		x.Close()
		return err
	}
	heard := make(chan struct{})
	go func() { defer close(heard); forwardExecFrames(ctx, in, x) }()
	defer func() {
		x.Close()
		_ = in.Close()
		<-heard
	}()

	out := &frames{w: w}
	err = x.Output(out.kind(api.FrameStdout), out.kind(api.FrameStderr))
	var res api.ExecResult
	if err == nil {
		res.ExitCode, err = x.Result(ctx)
	}
	if err != nil {
		res.Error = err.Error()
	}
	return api.WriteFrameJSON(out, api.FrameResult, res)
}

// forwardExecFrames forwards the client's frames to a command. The command keeps running even if it no longer reads its input.
func forwardExecFrames(ctx context.Context, in io.Reader, x *docker.Exec) {
	in = bufio.NewReaderSize(in, bulk.BlockSize)
	var buffer api.FrameBuffer
	for {
		kind, payload, err := buffer.ReadFrame(in)
		if err != nil {
			_ = x.CloseWrite()
			return
		}
		if forwardExecFrame(ctx, kind, payload, x) != nil {
			_, _ = io.Copy(io.Discard, in)
			return
		}
	}
}

func forwardExecFrame(ctx context.Context, kind api.FrameKind, payload []byte, x *docker.Exec) error {
	switch kind {
	case api.FrameStdin:
		_, err := x.Write(payload)
		return err
	case api.FrameEOF:
		return x.CloseWrite()
	case api.FrameSize:
		var s api.Size
		if err := json.Unmarshal(payload, &s); err != nil {
			return err
		}
		_ = x.Resize(ctx, s) // Resizing fails if the command has exited.
		return nil
	}
	return fmt.Errorf("unknown frame %q: %w", kind, errors.ErrUnsupported)
}

// frames serializes writes, so that several goroutines can write frames to one stream.
type frames struct {
	mu sync.Mutex
	w  io.Writer
}

func (f *frames) Write(p []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.w.Write(p)
}

// kind returns a writer that wraps the written data in frames of kind k.
func (f *frames) kind(k api.FrameKind) io.Writer { return &frameWriter{w: f, kind: k} }

type frameWriter struct {
	w      io.Writer
	kind   api.FrameKind
	buffer api.FrameBuffer
}

func (f *frameWriter) Write(p []byte) (int, error) {
	if err := f.buffer.WriteFrame(f.w, f.kind, p); err != nil {
		return 0, err
	}
	return len(p), nil
}
