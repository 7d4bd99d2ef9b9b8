package httpapi

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/bulk"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/control/feature"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

// Execs runs commands in tasks on any node.
type Execs interface {
	// TaskExec starts a command. Reading returns the frames from the node, writing
	// sends frames to the command.
	TaskExec(ctx context.Context, nodeID, taskID string, opts api.ExecOptions) (io.ReadWriteCloser, error)
}

// readOptions decodes the options from the first frame of a streamed request body.
func readOptions[T any](r *request) (options T, err error) {
	switch kind, raw, err := api.ReadFrame(r.Body); {
	case err != nil:
		return options, invalid("read the request: %v", err)
	case kind != api.FrameOptions:
		return options, invalid("the first frame must be the options, not %q", kind)
	default:
		if err := json.Unmarshal(raw, &options); err != nil {
			return options, badJSON(err)
		}
	}
	return options, nil
}

// taskExec starts a command in a task and copies frames in both directions until the
// command ends or either side disconnects.
func (s *server) taskExec(w http.ResponseWriter, r *request) error {
	opts, err := readOptions[api.ExecOptions](r)
	if err != nil {
		return err
	}
	if opts.Attach {
		return invalid("field Attach is not allowed: clients cannot attach to the main process of a task; read the task's logs instead")
	}
	if len(opts.Cmd) == 0 || opts.Cmd[0] == "" {
		return invalid("No exec command specified")
	}
	defer s.wakeForExec(r)()
	t, err := serviceapi.RunningTask(r.control, r.vars["id"])
	if err == nil && opts.Privileged {
		err = serviceapi.AllowPrivilegedExec(r.control, t)
	}
	if err == nil {
		err = r.control.AdmitFileWrites(r.Context(), t)
	}
	if err == nil {
		w, err = r.stream(w, whileExecuting(r.control, t, opts.Privileged))
	}
	if err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	node, err := s.execs.TaskExec(ctx, t.NodeID, t.ID, opts)
	if errdefs.IsUnavailable(err) {
		return unavailable("%s", strings.ReplaceAll(feature.PlainMessage(err.Error()), t.NodeID, control.NodeName(r.control.Store.View(), t.NodeID)))
	} else if err != nil {
		return err
	}
	defer context.AfterFunc(ctx, func() { _ = node.Close() })() // interrupts a blocked read
	s.note(r.Context(), "exec", string(api.KindTask), t.ID)
	rc := http.NewResponseController(w)
	w.Header().Set("Content-Type", endpoint.MediaExec)
	w.WriteHeader(http.StatusOK)
	if rc.Flush() != nil {
		_ = node.Close()
		return nil // the client disconnected
	}
	said := make(chan struct{})
	go func() {
		defer close(said)
		_ = bulk.Copy(node, r.Body) // if one side disconnects, the other side notices
		_, _ = io.Copy(io.Discard, r.Body)
	}()
	sendQueued(flushing{w, rc}, bulk.BlockSize, cancel, func(queue io.Writer) { copyExecOutput(queue, node, r) })
	_ = node.Close()
	// Keep reading the request for a while. If the connection were closed now, a client that is still sending
	// input could lose the result. The client disconnects after it has read the result.
	_ = rc.SetReadDeadline(time.Now().Add(resultTime))
	<-said
	return nil
}

// copyExecOutput copies the frames of a command from its node. If the stream breaks, it adds an error result, so that the
// client does not treat a command with an unknown outcome as successful.
func copyExecOutput(client io.Writer, node io.Reader, r *request) {
	ended, err := copyFrames(client, node)
	if !ended {
		if lost := r.lost(); lost != nil {
			err = lost
		} else if r.Context().Err() != nil {
			err = nil // the client disconnected
		}
	}
	if err != nil {
		_ = api.WriteFrameJSON(client, api.FrameResult, api.ExecResult{Error: feature.PlainMessage(err.Error())})
	}
}

// whileExecuting returns the access check that applies for as long as an exec command runs in a task.
func whileExecuting(c *control.Control, t *api.Task, privileged bool) control.AccessCheck {
	onTask := c.TaskCheck(t.ID, access.Read, access.Exec)
	return func(now *control.Control) error {
		if err := onTask(now); err != nil || !privileged {
			return err
		}
		return serviceapi.AllowPrivilegedExec(now, t)
	}
}

// copyFrames copies only whole frames, so that the caller can append another frame if the stream is
// interrupted. ended reports whether the frame with the command's result was copied.
func copyFrames(to io.Writer, from io.Reader) (ended bool, err error) {
	var buffer api.FrameBuffer
	for {
		kind, _, err := buffer.ReadFrame(from)
		if errors.Is(err, io.EOF) {
			return ended, nil
		}
		if err == nil {
			_, err = to.Write(buffer.Bytes())
		}
		if err != nil {
			return ended, err
		}
		ended = ended || kind == api.FrameResult
	}
}

// resultTime bounds how long a client may take to read the result of a command.
const resultTime = 5 * time.Second

// flushing is a writer that flushes after each write.
type flushing struct {
	w  io.Writer
	rc *http.ResponseController
}

func (f flushing) Write(p []byte) (int, error) {
	n, err := f.w.Write(p)
	if err == nil {
		err = f.rc.Flush()
	}
	return n, err
}

// duplex allows an HTTP response, such as an error, to begin before the whole request body has been read.
// Go's HTTP/1 server otherwise reads the body to its end first. HTTP/2 does not need this setting.
func duplex(w http.ResponseWriter) error {
	err := http.NewResponseController(w).EnableFullDuplex()
	if errors.Is(err, http.ErrNotSupported) {
		return nil
	}
	return err
}

// forwardStream forwards a request with a streamed body to the leader. The body cannot be buffered for a
// retry, so forwardStream waits until there is a leader and then makes a single attempt.
func (s *server) forwardStream(w http.ResponseWriter, r *request, route *route) error {
	ctx, cancel := context.WithTimeout(r.Context(), s.leaderWait)
	defer cancel()
	look := time.NewTicker(leaderPollInterval)
	defer look.Stop()
	for r.control == nil && s.node.Forward() == nil && callerOf(r.Context()).way != fromManager {
		select {
		case <-look.C:
		case <-ctx.Done():
			return errNoLeader
		}
		if err := s.admit(route, r); err != nil {
			return err
		}
	}
	if r.control == nil {
		defer interruptibleBody(w, r)()
	}
	err := s.tryLeader(w, r, route)
	if notApplied(err) && callerOf(r.Context()).way == fromManager {
		w.Header().Set(undoneHeader, "true")
	}
	return err
}

// interruptibleBody replaces a request's body with one that can be closed during a read. With the HTTP
// server's own body, a proxy that has lost its connection to the leader would deadlock: it would wait for the
// client's next byte while the client waits for the response. The returned function stops reading the body.
func interruptibleBody(w http.ResponseWriter, r *request) (done func()) {
	from, copied := r.Body, make(chan struct{})
	body, to := io.Pipe()
	r.Body = body
	var ended atomic.Bool
	go func() {
		defer close(copied)
		_, err := io.Copy(to, from)
		ended.Store(err == nil) // The copy also stops if the pipe is closed while the body has more to read.
		_ = to.CloseWithError(err)
	}()
	return func() {
		_ = body.Close()
		// Do not set a read deadline if the request body was read completely, because the connection may be
		// reused for the next request.
		if ended.Load() || http.NewResponseController(streaming(w)).SetReadDeadline(time.Now()) == nil {
			<-copied
		}
	}
}
