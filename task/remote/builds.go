package remote

import (
	"context"
	"io"
	"time"

	"github.com/shoal-cluster/shoal/cluster/session"
)

var (
	buildCall = session.Duplex[session.None]{Name: "build"}
	// contextCall asks a node when it last built an image from a given build context.
	contextCall = session.Question[contextArgs, time.Time]{Name: "build-context"}
)

// Builder builds images on this node; see package task/builder.
type Builder interface {
	Serve(ctx context.Context, in io.ReadCloser, out io.Writer) error
	LastUsed(stack, context string) time.Time
}

type contextArgs struct{ Stack, Context string }

// ContextUses implements control.Builders.
func (n *Nodes) ContextUses(ctx context.Context, stack, context string, nodeIDs []string) map[string]time.Time {
	return askAll(ctx, n, contextCall, contextArgs{stack, context}, nodeIDs...)
}

// contextUse writes when this node last built from a build context. It fails if the node's engine is
// unavailable, which the leader may not know yet, so that another node runs the build.
func (n *Node) contextUse(ctx context.Context, a contextArgs) (time.Time, error) {
	if err := n.Engine.Builds.CanBuild(ctx); err != nil {
		return time.Time{}, err
	}
	return n.Builder.LastUsed(a.Stack, a.Context), nil
}

// Build implements control.Builders. The build request is sent in the input stream and not as an argument,
// because it may be large and must not delay the heartbeats on the node's session.
func (n *Nodes) Build(ctx context.Context, nodeID string) (io.ReadWriteCloser, error) {
	return buildCall.Open(ctx, n.Sessions, nodeID, session.None{})
}

func (n *Node) build(ctx context.Context, _ session.None, in io.ReadCloser, w io.Writer) error {
	return n.Builder.Serve(ctx, in, w)
}
