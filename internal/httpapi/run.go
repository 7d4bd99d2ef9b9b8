package httpapi

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/internal/notify"
	"shoal/service/serviceapi"
)

const (
	// runNodeWait is how long a command waits for a node that takes it.
	runNodeWait = 10 * time.Second
	// runStatusWait is how long a node may take to report the end of a command whose output has ended.
	runStatusWait = 30 * time.Second
)

// runLikeKnown tells a client that the leader has runLike, and the service. Daemons without a route read a
// request to its end before they refuse it, and a stream has none.
func (s *server) runLikeKnown(w http.ResponseWriter, r *request) error {
	if _, err := control.FindService(r.control.Visible(), r.vars["id"]); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// runLike runs a command in a container like those of a service, and copies frames in both directions
// until it ends or the client disconnects. Its task lasts as long as the request.
func (s *server) runLike(w http.ResponseWriter, r *request) error {
	if _, err := control.FindService(r.control.Visible(), r.vars["id"]); err != nil {
		return err
	}
	opts, err := readOptions[api.RunOptions](r)
	if err != nil {
		return err
	}
	t, err := serviceapi.NewRun(r.Context(), r.control, r.vars["id"], opts)
	if err != nil {
		return err
	}
	end := sync.OnceFunc(func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), resultTime)
		defer cancel()
		if err := serviceapi.EndRun(ctx, r.control, t.ID); err != nil {
			s.log.Warn("cannot remove the task of a command; the leader does when its lease ends", zap.String("task", t.ID), zap.Error(err))
		}
	})
	defer end()
	if w, err = r.stream(w, r.control.TaskCheck(t.ID, serviceapi.RunVerbs(opts)...)); err != nil {
		return err
	}
	rc := http.NewResponseController(w)
	w.Header().Set("Content-Type", mediaExec)
	w.WriteHeader(http.StatusOK)
	if rc.Flush() != nil {
		return nil // the client disconnected
	}

	ctx, cancel := context.WithCancel(r.Context())
	input, said := io.Pipe()
	var helpers sync.WaitGroup
	helpers.Go(func() {
		_, _ = io.Copy(said, r.Body)
		_, _ = io.Copy(io.Discard, r.Body)
		cancel() // the client keeps its side open for as long as it is there
	})
	helpers.Go(func() {
		for range notify.Every(ctx, serviceapi.RunLease/3) {
			_ = serviceapi.RenewRun(ctx, r.control, t.ID) // if all attempts fail, the task ends, and the result says so
		}
	})
	run := &clientRun{control: r.control, execs: s.execs, taskID: t.ID, opts: opts, input: input, out: flushing{w, rc}}
	result, err := run.follow(ctx)
	if lost := r.lost(); err != nil && lost != nil {
		err = lost
	}
	if err != nil {
		result = api.ExecResult{ExitCode: api.ExitNotRun, Error: plain(err.Error())}
	}
	end()
	_ = api.WriteFrameJSON(run, api.FrameResult, result) // fails if the client disconnected
	cancel()
	_ = input.Close()
	_ = rc.SetReadDeadline(time.Now().Add(resultTime)) // see taskExec
	helpers.Wait()
	return nil
}

// clientRun takes the task of a client from its creation to its result.
type clientRun struct {
	control *control.Control
	execs   Execs
	taskID  string
	opts    api.RunOptions
	input   io.ReadCloser // the client's frames

	started sync.Once
	mu      sync.Mutex // guards out: frames must not mix
	out     io.Writer
}

// Write sends the client one frame.
func (c *clientRun) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.out.Write(p)
}

func (c *clientRun) tellStarted() {
	c.started.Do(func() { _ = api.WriteFrame(c, api.FrameStarted, nil) }) // the next frame fails, too
}

// follow connects to the container before it starts, so that the client gets all its output.
func (c *clientRun) follow(ctx context.Context) (api.ExecResult, error) {
	t, err := c.prepared(ctx)
	if result, ended := serviceapi.RunResult(c.control.View(), c.taskID); ended || err != nil {
		return result, err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	node, err := c.execs.TaskExec(ctx, t.NodeID, t.ID, api.ExecOptions{Attach: true, TTY: c.opts.TTY, Stdin: c.opts.Stdin, Size: c.opts.Size})
	if err != nil {
		return api.ExecResult{}, err
	}
	var copying sync.WaitGroup
	defer func() {
		_, _ = node.Close(), c.input.Close()
		copying.Wait()
	}()
	if err := serviceapi.StartRun(ctx, c.control, t.ID); err != nil {
		return api.ExecResult{}, err
	}
	copying.Go(func() {
		_, _ = io.Copy(node, c.input)
		_ = c.input.Close() // the node reads no more; the client's disconnection must still be seen
	})
	output := make(chan error, 1)
	waiting, stopWaiting := context.WithCancelCause(ctx)
	defer stopWaiting(nil)
	copying.Go(func() {
		err := c.copyOutput(node)
		output <- err
		if err != nil {
			stopWaiting(fmt.Errorf("the connection to node %s was lost, and the command is stopped: %w", control.NodeName(c.control.View(), t.NodeID), err))
		} else if notify.Sleep(waiting, runStatusWait) {
			stopWaiting(errors.New("the command's output has ended, and its node does not report how it did"))
		}
	})
	result, err := c.await(waiting, nil, func(t *api.Task) bool {
		if t.Status.State == swarm.TaskStateRunning {
			c.tellStarted()
		}
		return false
	})
	if err != nil || result.Error != "" {
		return result, err
	}
	select { // the status may be faster than the output
	case err = <-output:
	case <-ctx.Done():
		err = context.Cause(ctx)
	}
	return result, err
}

// prepared waits until the task has its container or has ended, and tells the client what takes long.
func (c *clientRun) prepared(ctx context.Context) (last *api.Task, err error) {
	began, told := time.Now(), ""
	look := time.NewTicker(time.Second)
	defer look.Stop()
	result, err := c.await(ctx, look.C, func(t *api.Task) bool {
		if note := t.Status.Err; note != "" && note != told && t.NodeID != "" {
			told = note
			_ = api.WriteFrame(c, api.FrameStderr, []byte(note+"\n")) // a client that is gone ends ctx
		}
		last = t
		return t.Status.State == swarm.TaskStateReady || t.NodeID == "" && time.Since(began) > runNodeWait
	})
	if err == nil && result.Error == "" && last != nil && last.NodeID == "" {
		err = fmt.Errorf("no node takes the command: %s", last.Status.Err)
	}
	return last, err
}

// await returns when the task has ended, or done says so. That is asked after each change, and each tick.
func (c *clientRun) await(ctx context.Context, tick <-chan time.Time, done func(*api.Task) bool) (api.ExecResult, error) {
	feed := c.control.Watch(api.KindTask, api.KindNode)
	defer feed.Close()
	for {
		select {
		case <-feed.Ready():
		case <-tick:
		case <-ctx.Done():
			return api.ExecResult{}, context.Cause(ctx)
		}
		v, _, _ := feed.TakeView()
		if result, ended := serviceapi.RunResult(v, c.taskID); ended {
			return result, nil
		}
		if t, _ := v.Tasks.Get(c.taskID); done(t) {
			return api.ExecResult{}, nil
		}
	}
}

// copyOutput copies the node's frames until it says that the output is complete.
func (c *clientRun) copyOutput(node io.Reader) error {
	for {
		kind, payload, err := api.ReadFrame(node)
		if err != nil || kind == api.FrameResult {
			return err
		}
		c.tellStarted()
		if err := api.WriteFrame(c, kind, payload); err != nil {
			return err
		}
	}
}
