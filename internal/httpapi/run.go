package httpapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/bulk"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/control/feature"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

const (
	// runNodeWait is how long a one-off command waits for a node that can run it.
	runNodeWait = 10 * time.Second
	// runScheduleWait applies instead while the scheduler has not refused any node, as on a busy cluster.
	runScheduleWait = time.Minute
	// runStatusWait is how long a node may take to report a one-off command's exit status after the command's
	// output has ended.
	runStatusWait = 30 * time.Second
)

// runLike runs a one-off command in a new container that is configured like the containers of a service. It
// copies frames in both directions until the command exits or the client disconnects. The command's task
// exists only as long as the request, unless the command is detached.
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
			s.log.Warn("cannot remove the task of a one-off command; the leader will remove it when its lease expires", zap.String("task", t.ID), zap.Error(err))
		}
	})
	defer end()
	if w, err = r.stream(w, r.control.TaskCheck(t.ID, serviceapi.RunVerbs(opts)...)); err != nil {
		return err
	}
	rc := http.NewResponseController(w)
	w.Header().Set("Content-Type", endpoint.MediaExec)
	w.WriteHeader(http.StatusOK)
	if rc.Flush() != nil {
		return nil // The client has disconnected.
	}

	ctx, cancel := context.WithCancel(r.Context())
	input, said := io.Pipe()
	var helpers sync.WaitGroup
	helpers.Go(func() {
		_ = bulk.Copy(said, r.Body)
		_, _ = io.Copy(io.Discard, r.Body)
		// The client keeps the request body open while it is connected, so the end of the body means that the
		// client is gone.
		cancel()
	})
	helpers.Go(func() {
		for range notify.Every(ctx, serviceapi.RunLease/3) {
			// The error is ignored. If all lease renewals fail, the task is stopped, and the command's result
			// reports that.
			_ = serviceapi.RenewRun(ctx, r.control, t.ID)
		}
	})
	run := &clientRun{control: r.control, execs: s.execs, taskID: t.ID, opts: opts, input: input, out: flushing{w, rc}}
	result, err := run.follow(ctx)
	if lost := r.lost(); err != nil && lost != nil {
		err = lost
	}
	if err != nil {
		result = api.ExecResult{ExitCode: api.ExitNotRun, Error: feature.PlainMessage(err.Error())}
	}
	end()
	_ = api.WriteFrameJSON(run, api.FrameResult, result) // This write fails only if the client has disconnected.
	cancel()
	_ = input.Close()
	// Keep reading the request for a short time. If the connection were closed now, a client that is still
	// sending input could lose the command's result.
	_ = rc.SetReadDeadline(time.Now().Add(resultTime))
	helpers.Wait()
	return nil
}

// clientRun manages the task of a client's one-off command from its creation to its result.
type clientRun struct {
	control *control.Control
	execs   Execs
	taskID  string
	opts    api.RunOptions
	input   io.ReadCloser // the frames that the client sends

	started sync.Once
	mu      sync.Mutex // guards out, so that frames are not interleaved
	out     io.Writer
}

// Write sends the client one frame.
func (c *clientRun) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.out.Write(p)
}

func (c *clientRun) sendStartedFrame() {
	// The error is ignored, because writing the next frame would fail too.
	c.started.Do(func() { _ = api.WriteFrame(c, api.FrameStarted, nil) })
}

// follow runs the one-off command and returns its result. It attaches to the container before starting it, so
// that the client gets all of the output.
func (c *clientRun) follow(ctx context.Context) (api.ExecResult, error) {
	t, err := c.prepared(ctx)
	if result, ended := serviceapi.RunResult(c.control.View(), c.taskID, c.control.Now()); ended || err != nil {
		return result, err
	}
	if c.opts.Detach {
		return c.detach(ctx, t)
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
		_ = bulk.Copy(node, c.input)
		_ = c.input.Close() // The node has stopped reading. Close the input so that a client disconnect is still detected.
	})
	nodeName := control.NodeName(c.control.View(), t.NodeID)
	output := make(chan error, 1)
	waiting, stopWaiting := context.WithCancelCause(ctx)
	defer stopWaiting(nil)
	copying.Go(func() {
		err := c.copyOutput(node)
		output <- err
		switch {
		case err != nil && c.opts.Stdin:
			stopWaiting(fmt.Errorf("the connection to node %s was lost, and the command is stopped: %w", nodeName, err))
		case err != nil: // Keep the command running, because a short network outage must not abort a database migration halfway.
			note := "shoal: the connection to node " + nodeName + " was lost; the command keeps running, but its output is no longer shown\n"
			_ = api.WriteFrame(c, api.FrameStderr, []byte(note)) // The error is ignored, because a client disconnect cancels ctx.
		case notify.Sleep(waiting, runStatusWait):
			stopWaiting(errors.New("the command's output has ended, but its node has not reported the exit status"))
		}
	})
	look := time.NewTicker(time.Second) // Poll regularly to detect a node that stays down.
	defer look.Stop()
	result, err := c.await(waiting, look.C, func(t *api.Task) bool {
		if t.Status.State == swarm.TaskStateRunning {
			c.sendStartedFrame()
		}
		return false
	})
	if err != nil || result.Error != "" {
		return result, err
	}
	select { // Wait for the rest of the output, because the exit status may arrive before it.
	case err = <-output:
		// Report an error, so that a user who redirects the output to a file does not mistake the output for
		// complete.
		if err != nil {
			err = fmt.Errorf("the command exited with code %d, but its output is incomplete: the connection to node %s was lost", result.ExitCode, nodeName)
		}
	case <-ctx.Done():
		err = context.Cause(ctx)
	}
	return result, err
}

// detach starts the prepared command, lets it continue without its client, and sends the name of its task.
func (c *clientRun) detach(ctx context.Context, t *api.Task) (api.ExecResult, error) {
	if err := serviceapi.StartRun(ctx, c.control, t.ID); err != nil {
		return api.ExecResult{}, err
	}
	look := time.NewTicker(time.Second) // Poll regularly to detect a node that stays down.
	defer look.Stop()
	result, err := c.await(ctx, look.C, func(t *api.Task) bool { return t.Status.State == swarm.TaskStateRunning })
	if err != nil || result.Error != "" {
		return result, err
	}
	if err := serviceapi.DetachRun(ctx, c.control, t.ID); err != nil {
		return api.ExecResult{}, err
	}
	return api.ExecResult{}, api.WriteFrame(c, api.FrameStdout, []byte(control.TaskName(c.control.View(), t)+"\n"))
}

// prepared waits until the task's container has been created or the task has ended. It tells the client about
// the reasons for any delay.
func (c *clientRun) prepared(ctx context.Context) (last *api.Task, err error) {
	began, told := time.Now(), ""
	look := time.NewTicker(time.Second)
	defer look.Stop()
	result, err := c.await(ctx, look.C, func(t *api.Task) bool {
		if note := t.Status.Err; note != "" && note != told && t.NodeID != "" {
			told = note
			_ = api.WriteFrame(c, api.FrameStderr, []byte(note+"\n")) // The error is ignored, because a client disconnect cancels ctx.
		}
		last = t
		wait := runNodeWait
		if t.Status.Err == "" {
			wait = runScheduleWait
		}
		return t.Status.State == swarm.TaskStateReady || t.NodeID == "" && time.Since(began) > wait
	})
	if err == nil && result.Error == "" && last != nil && last.NodeID == "" {
		err = fmt.Errorf("no node can run the command: %s", cmp.Or(last.Status.Err, "it was not scheduled within "+runScheduleWait.String()))
	}
	return last, err
}

// await waits until the task has ended or the done function returns true. It calls done after each change in
// the store and on each tick.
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
		if result, ended := serviceapi.RunResult(v, c.taskID, c.control.Now()); ended {
			return result, nil
		}
		if t, _ := v.Tasks.Get(c.taskID); done(t) {
			return api.ExecResult{}, nil
		}
	}
}

// copyOutput copies frames from the node to the client until the node signals that the output is complete.
func (c *clientRun) copyOutput(node io.Reader) error {
	var buffer api.FrameBuffer
	for {
		kind, _, err := buffer.ReadFrame(node)
		if err != nil || kind == api.FrameResult {
			return err
		}
		c.sendStartedFrame()
		if _, err := c.Write(buffer.Bytes()); err != nil {
			return err
		}
	}
}
