package daemon

import (
	"context"
	"io"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task/remote"
)

// OpenTool implements httpapi.Tools.
func (n *node) OpenTool(ctx context.Context, nodeID string, r api.ToolRequest) (io.ReadWriteCloser, error) {
	m := n.current()
	if m == nil || m.manager == nil {
		return nil, errNotIn
	}
	return remote.OpenTool(ctx, m.manager.sessions, nodeID, r)
}

// KeepAwake implements httpapi.Tools.
func (n *node) KeepAwake(serviceID string) (release func()) {
	m := n.current()
	if m == nil || m.manager == nil {
		return func() {}
	}
	return m.manager.scaler.KeepAwake(serviceID)
}
