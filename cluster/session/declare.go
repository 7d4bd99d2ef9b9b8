package session

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
)

// This file has the types that declare a call of the leader to a node. The leader and the node use the same value, so
// they cannot disagree about the name or the types. Only the leader can make these calls, and every node runs them.

// None is the type of a request without content.
type None = struct{}

// Handler is a declared call with the function that runs it on a node.
type Handler[M Method | StreamMethod] struct {
	Name string
	Run  M
}

// ByName returns the handlers of the leader's remote calls as a map keyed by call name, as ClientConfig requires.
func ByName[M Method | StreamMethod](handlers ...Handler[M]) map[string]M {
	methods := make(map[string]M, len(handlers))
	for _, h := range handlers {
		methods[h.Name] = h.Run
	}
	return methods
}

// Question declares a remote call with a short response, which the leader can send to many nodes at once.
type Question[In, Out any] struct{ Name string }

// Result is a node's answer to a Question, or the reason why there is none.
type Result[Out any] struct {
	Value Out
	Err   error
}

// Ask sends the remote call to all connected nodes, or only to the listed nodes. The result for a node is an
// error if the node has not answered when ctx is done.
func (q Question[In, Out]) Ask(ctx context.Context, s *Server, in In, only ...string) (map[string]Result[Out], error) {
	answers, err := s.ask(ctx, q.Name, in, only...)
	results := make(map[string]Result[Out], len(answers))
	for nodeID, a := range answers {
		r := Result[Out]{Err: a.Err}
		if r.Err == nil {
			r.Err = json.Unmarshal(a.Value, &r.Value)
		}
		results[nodeID] = r
	}
	return results, err
}

// AskNode sends the remote call to a single node and returns the node's answer.
func (q Question[In, Out]) AskNode(ctx context.Context, s *Server, nodeID string, in In) (out Out, err error) {
	results, err := q.Ask(ctx, s, in, nodeID)
	if err != nil {
		return out, err
	}
	return results[nodeID].Value, results[nodeID].Err
}

// Handle returns a handler that answers this remote call on a node by calling the given function.
func (q Question[In, Out]) Handle(answer func(context.Context, In) (Out, error)) Handler[Method] {
	return Output[In](q).Handle(func(ctx context.Context, in In, w io.Writer) error {
		out, err := answer(ctx, in)
		if err != nil {
			return err
		}
		return json.NewEncoder(w).Encode(out)
	})
}

// Output declares a call to one node whose output has any length and format, such as a log.
type Output[In any] struct{ Name string }

// Call runs the call on a node and returns its output, which the caller must close.
// It fails at once if the node has no session, or when the node returns an error.
func (o Output[In]) Call(ctx context.Context, s *Server, nodeID string, in In) (io.ReadCloser, error) {
	return s.callForOutput(ctx, nodeID, o.Name, in)
}

// Handle returns a handler that serves this remote call on a node by calling the given function, which writes
// its output to w. See Method for details.
func (o Output[In]) Handle(run func(ctx context.Context, in In, w io.Writer) error) Handler[Method] {
	return Handler[Method]{o.Name, func(ctx context.Context, args json.RawMessage, w io.Writer) error {
		in, err := decodeArgs[In](o.Name, args)
		if err != nil {
			return err
		}
		return run(ctx, in, w)
	}}
}

// Duplex declares a call to one node with both input and output of any length and format, such as a terminal.
type Duplex[In any] struct {
	Name string
	// IsDirect makes the leader run the call in its own process if it goes to the leader's node, which saves the TLS
	// connection to itself. Neither direction has a buffer then, so both ends must read while they write.
	IsDirect bool
}

// Open runs the call on a node. Reads return its output, and writes are its input, until Close.
func (d Duplex[In]) Open(ctx context.Context, s *Server, nodeID string, in In) (io.ReadWriteCloser, error) {
	own := s.withoutQuorum()
	if own == nil && d.IsDirect {
		own = s.ownNode(nodeID)
	}
	return s.callWithInput(ctx, own, nodeID, d.Name, in)
}

// Handle returns a handler that serves this remote call on a node by calling the given function, which reads
// from input and writes its output to w. See StreamMethod for details.
func (d Duplex[In]) Handle(run func(ctx context.Context, in In, input io.ReadCloser, w io.Writer) error) Handler[StreamMethod] {
	return Handler[StreamMethod]{d.Name, func(ctx context.Context, args json.RawMessage, input io.ReadCloser, w io.Writer) error {
		in, err := decodeArgs[In](d.Name, args)
		if err != nil {
			return err
		}
		return run(ctx, in, input, w)
	}}
}

func decodeArgs[In any](name string, args json.RawMessage) (in In, err error) {
	if _, none := any(in).(None); none {
		return in, nil
	}
	if err := json.Unmarshal(args, &in); err != nil {
		return in, fmt.Errorf("decode the arguments of %q: %w", name, err)
	}
	return in, nil
}
