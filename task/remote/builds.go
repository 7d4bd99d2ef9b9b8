package remote

import (
	"context"
	"encoding/json"
	"io"
	"time"
)

const (
	methodBuild = "build"
	// methodContext asks when a node last built from a context.
	methodContext = "build-context"
)

// Builder builds images on this node; see package task/builder.
type Builder interface {
	Serve(ctx context.Context, in io.ReadCloser, out io.Writer) error
	LastUsed(stack, context string) time.Time
}

type contextArgs struct{ Stack, Context string }

// ContextUses implements control.Builders.
func (n *Nodes) ContextUses(ctx context.Context, stack, context string, nodeIDs []string) map[string]time.Time {
	return askAll[time.Time](ctx, n, methodContext, contextArgs{stack, context}, nodeIDs...)
}

// contextUse fails without an engine, which the leader may not know yet: another node then builds.
func (n *Node) contextUse(ctx context.Context, args json.RawMessage, w io.Writer) error {
	var a contextArgs
	if err := json.Unmarshal(args, &a); err != nil {
		return err
	}
	if err := n.Engine.CanBuild(ctx); err != nil {
		return err
	}
	return json.NewEncoder(w).Encode(n.Builder.LastUsed(a.Stack, a.Context))
}

// Build implements control.Builders. The request is part of the input, as it may be large and the
// session must stay free for heartbeats.
func (n *Nodes) Build(ctx context.Context, nodeID string) (io.ReadWriteCloser, error) {
	return n.Sessions.Open(ctx, nodeID, methodBuild, struct{}{})
}

func (n *Node) build(ctx context.Context, _ json.RawMessage, in io.ReadCloser, w io.Writer) error {
	return n.Builder.Serve(ctx, in, w)
}
