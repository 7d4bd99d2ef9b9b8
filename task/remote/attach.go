package remote

import (
	"context"
	"encoding/json"
	"io"
	"sync"
	"time"

	"shoal/internal/api"
	"shoal/internal/notify"
	"shoal/task/docker"
)

// sizeRetry is how often the size of a terminal is set until its container has started. Engines below API
// 1.42 take none before that.
const sizeRetry = 5 * time.Millisecond

// attach connects a client to the command of a one-off task. The stream ends with a result that only says
// that the output is complete: the task's status has the exit code. If it breaks earlier, the container is
// stopped, as managers may be unable to say so.
func (n *Node) attach(ctx context.Context, a execArgs, in io.ReadCloser, w io.Writer) error {
	c, err := n.Engine.Attach(ctx, a.TaskID, a.Options)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	context.AfterFunc(ctx, c.Close) // ends blocked reads and writes
	var helpers sync.WaitGroup
	defer func() {
		cancel()
		_ = in.Close()
		helpers.Wait()
	}()
	if _, err := w.Write(nil); err != nil { // the container may start now
		return err
	}
	out := &frames{w: w}
	input := make(chan []byte, api.StdinWindow)
	helpers.Go(func() { feed(input, c, out) })
	helpers.Go(func() {
		defer cancel()
		steer(ctx, in, c, input)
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

// steer carries out the client's frames until its stream ends, and closes input with the command's.
func steer(ctx context.Context, in io.Reader, c *docker.Attached, input chan<- []byte) {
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
			_ = c.Resize(ctx, size) // fails if the command has ended
		case kind == api.FrameSignal && api.KnownSignal(string(payload)):
			_ = c.Signal(ctx, string(payload)) // the same
		}
	}
}

// feed writes input to the command, and tells the client of each frame. If the command does not read its
// input any more, that does not end it.
func feed(input <-chan []byte, c *docker.Attached, out io.Writer) {
	for data := range input {
		if _, err := c.Write(data); err == nil {
			_ = api.WriteFrame(out, api.FrameTaken, nil) // a broken stream is noticed where it is read
		}
	}
	_ = c.CloseWrite()
}
