package remote

import (
	"context"
	"encoding/json"
	"io"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/task/docker"
)

// sizeRetry is the interval between attempts to set the terminal size until the container has started.
// Engines with an API version below 1.42 do not accept a size before the container starts.
const sizeRetry = 5 * time.Millisecond

// attach connects a client to the command of a one-off task. The stream ends with a result frame that only
// signals the end of the output; the exit code is in the task's status. If the stream breaks before that,
// attach stops the container, because the managers may be unable to tell the node to stop it.
func (n *Node) attach(ctx context.Context, a execArgs, in io.ReadCloser, w io.Writer) error {
	c, err := n.Engine.Commands.Attach(ctx, a.TaskID, a.Options)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	context.AfterFunc(ctx, c.Close) // Closing the connection unblocks pending reads and writes.
	var helpers sync.WaitGroup
	defer func() {
		cancel()
		_ = in.Close()
		helpers.Wait()
	}()
	if _, err := w.Write(nil); err != nil { // The empty write signals that the container may start now.
		return err
	}
	out := &frames{w: w}
	input := make(chan []byte, api.StdinWindow)
	helpers.Go(func() { writeCommandInput(input, c, out) })
	helpers.Go(func() {
		defer cancel()
		applyClientFrames(ctx, in, c, input)
	})
	if size := a.Options.Size; a.Options.TTY && size != (api.Size{}) {
		helpers.Go(func() {
			for c.Resize(ctx, size) != nil && notify.Sleep(ctx, sizeRetry) {
			}
		})
	}
	if err := c.Output(out.kind(api.FrameStdout), out.kind(api.FrameStderr)); err != nil {
		c.Stop()
		return err
	}
	return api.WriteFrameJSON(out, api.FrameResult, api.ExecResult{})
}

// applyClientFrames applies the client's frames (input, terminal size, signals) to the container until the client's
// stream ends. It closes the input channel when the client's standard input ends.
func applyClientFrames(ctx context.Context, in io.Reader, c *docker.Attached, input chan<- []byte) {
	endInput := sync.OnceFunc(func() { close(input) })
	defer endInput()
	for open := true; ; {
		kind, payload, err := api.ReadFrame(in)
		var size api.Size
		switch {
		case err != nil:
			return
		case kind == api.FrameStdin && open:
			select {
			case input <- payload:
			case <-ctx.Done():
				return
			}
		case kind == api.FrameEOF:
			open = false
			endInput()
		case kind == api.FrameSize && json.Unmarshal(payload, &size) == nil:
			_ = c.Resize(ctx, size) // Resizing fails if the command has exited.
		case kind == api.FrameSignal && api.KnownSignal(string(payload)):
			_ = c.Signal(ctx, string(payload)) // Sending a signal fails if the command has exited.
		}
	}
}

// writeCommandInput writes the client's input to the command and acknowledges each written frame to the client. The
// command keeps running even if it no longer reads its input.
func writeCommandInput(input <-chan []byte, c *docker.Attached, out io.Writer) {
	for data := range input {
		if _, err := c.Write(data); err == nil {
			// The reader of the stream detects a broken stream, so the error can be ignored here.
			_ = api.WriteFrame(out, api.FrameTaken, nil)
		}
	}
	_ = c.CloseWrite()
}
