package session

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"sync"

	"github.com/containerd/errdefs"
)

// Local is a manager's own node. Without a quorum there are no sessions, so the manager runs calls to its own node
// directly, and cannot call other nodes.
type Local struct {
	NodeID        string
	Methods       map[string]Method
	StreamMethods map[string]StreamMethod
}

// withoutQuorum returns this manager's own node while the manager has no quorum, and nil otherwise.
func (s *Server) withoutQuorum() *Local {
	if s.cfg.Own == nil || !s.cfg.HasLostQuorum() {
		return nil
	}
	return s.cfg.Own()
}

// ownNode returns this manager's own node if it has the given ID, and nil otherwise.
func (s *Server) ownNode(nodeID string) *Local {
	if s.cfg.Own == nil {
		return nil
	}
	if own := s.cfg.Own(); own.NodeID == nodeID {
		return own
	}
	return nil
}

func (l *Local) run(ctx context.Context, nodeID, method string, args json.RawMessage, input io.ReadCloser, w io.Writer) error {
	switch {
	case nodeID != l.NodeID:
		return errdefs.ErrUnavailable.WithMessage(fmt.Sprintf(
			"a manager without a quorum reaches only its own node: restore the quorum, or log in to node %s and access the container there",
			nodeID))
	case l.Methods[method] != nil:
		return l.Methods[method](ctx, args, w)
	case l.StreamMethods[method] != nil:
		return l.StreamMethods[method](ctx, args, input, w)
	}
	return unknownMethod(method)
}

// ask is like Server.ask.
func (l *Local) ask(ctx context.Context, method string, args json.RawMessage, only []string) map[string]Answer {
	ctx, cancel := context.WithTimeout(ctx, inlineTimeout)
	defer cancel()
	if len(only) == 0 {
		only = []string{l.NodeID}
	}
	answers := map[string]Answer{}
	for _, nodeID := range only {
		out := &limitedBuffer{left: maxAnswer}
		err := l.run(ctx, nodeID, method, args, nil, out)
		answers[nodeID] = Answer{Value: out.data, Err: err}
	}
	return answers
}

// call is like Server.call: ctx limits only the wait for the first write, and closing the output ends the method.
func (l *Local) call(ctx context.Context, nodeID, method string, args json.RawMessage, input *io.PipeReader) (io.ReadCloser, error) {
	running, stop := context.WithCancel(context.WithoutCancel(ctx))
	r, w := io.Pipe()
	c := &localCall{PipeReader: r, w: w, stop: stop, started: make(chan error, 1)}
	go func() {
		err := l.run(running, nodeID, method, args, input, c)
		c.start(err)
		_ = w.CloseWithError(err)
		if input != nil {
			_ = input.Close()
		}
	}()
	ctx, cancel := context.WithTimeout(ctx, callStartTimeout)
	defer cancel()
	var err error
	select {
	case err = <-c.started:
	case <-ctx.Done():
		err = lateAnswer(ctx, nodeID)
	}
	if err != nil {
		_ = c.Close()
		if input != nil {
			_ = input.Close() // The caller has no stream to close, and the method may be reading.
		}
		return nil, err
	}
	return c, nil
}

// localCall carries the output of a method to its caller.
type localCall struct {
	*io.PipeReader
	w       *io.PipeWriter
	stop    context.CancelFunc
	once    sync.Once
	started chan error // receives nil at the method's first write, or else the method's result
}

func (c *localCall) start(err error) { c.once.Do(func() { c.started <- err }) }

func (c *localCall) Write(p []byte) (int, error) {
	c.start(nil)
	if len(p) == 0 {
		return 0, nil // A pipe would block even an empty write until the caller reads.
	}
	return c.w.Write(p)
}

func (c *localCall) Close() error {
	c.stop()
	return c.PipeReader.Close()
}
