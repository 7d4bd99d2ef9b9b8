package control

import (
	"context"
	"io"
	"time"
)

// Builders are the nodes that build images.
type Builders interface {
	// ContextUses returns when nodes last built from a context of a stack, by node; zero for never. Those
	// that do not answer in time are missing.
	ContextUses(ctx context.Context, stack, context string, nodeIDs []string) map[string]time.Time
	// Build starts a build on a node, and returns its stream of frames; see api.FrameFiles.
	Build(ctx context.Context, nodeID string) (io.ReadWriteCloser, error)
}
