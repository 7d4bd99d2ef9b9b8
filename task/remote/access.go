package remote

import (
	"context"
	"io"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/session"
)

// AccessLog writes the HTTP requests that a node's reverse proxy routed to a service, in the format of a
// Docker engine log with timestamps. If ctx is canceled, it returns an error, so that the leader knows that
// the output is incomplete.
type AccessLog func(ctx context.Context, o api.AccessOptions, w io.Writer) error

// Access reads the log of the HTTP requests that a node's reverse proxy routed to a service.
func Access(ctx context.Context, s *session.Server, nodeID string, o api.AccessOptions) (io.ReadCloser, error) {
	return accessCall.Call(ctx, s, nodeID, o)
}

func (n *Node) access(ctx context.Context, o api.AccessOptions, w io.Writer) error {
	return n.AccessLog(ctx, o, w)
}
