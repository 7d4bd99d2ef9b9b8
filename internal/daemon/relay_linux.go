package daemon

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"

	"github.com/containerd/errdefs"
	"github.com/containerd/errdefs/pkg/errhttp"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/rpc"
	"github.com/shoal-cluster/shoal/internal/httpapi"
	"github.com/shoal-cluster/shoal/task/remote"
)

// TaskLogs reads a task's output from the node that runs it.
func (n *node) TaskLogs(ctx context.Context, nodeID, taskID string, opts api.LogOptions) (io.ReadCloser, error) {
	m := n.current()
	if m == nil || m.manager == nil {
		return nil, errNotIn
	}
	if m.manager.Leading() || m.manager.hasLostQuorum() {
		return remote.Logs(ctx, m.manager.sessions, nodeID, taskID, opts)
	}
	return m.streamFromLeader(ctx, http.MethodGet, httpapi.OutputPath(taskID, opts), nil)
}

// StoredLogs queries the log store of a node.
func (n *node) StoredLogs(ctx context.Context, nodeID string, q api.LogQuery) (io.ReadCloser, error) {
	m := n.current()
	if m == nil || m.manager == nil {
		return nil, errNotIn
	}
	if m.manager.Leading() || m.manager.hasLostQuorum() {
		return remote.StoredLogs(ctx, m.manager.sessions, nodeID, q)
	}
	return m.queryThroughLeader(ctx, nodeID, q)
}

// AccessLog reads the log of HTTP requests that a node's built-in reverse proxy routed to a service.
func (n *node) AccessLog(ctx context.Context, nodeID string, o api.AccessOptions) (io.ReadCloser, error) {
	m := n.current()
	if m == nil || m.manager == nil {
		return nil, errNotIn
	}
	if m.manager.Leading() || m.manager.hasLostQuorum() {
		return remote.Access(ctx, m.manager.sessions, nodeID, o)
	}
	return m.queryThroughLeader(ctx, nodeID, api.LogQuery{Access: &o})
}

func (m *member) queryThroughLeader(ctx context.Context, nodeID string, q api.LogQuery) (io.ReadCloser, error) {
	raw, err := json.Marshal(q)
	if err != nil {
		return nil, err
	}
	return m.streamFromLeader(ctx, http.MethodPost, endpoint.NodeLogs.PathTo(nodeID), bytes.NewReader(raw))
}

// streamFromLeader sends an API request to the leader, and returns the body of the response.
func (m *member) streamFromLeader(ctx context.Context, method, path string, body io.Reader) (io.ReadCloser, error) {
	way, base, ok := m.manager.forward.Leader()
	if !ok {
		return nil, errdefs.ErrUnavailable.WithMessage("the swarm has no leader")
	}
	req, err := http.NewRequestWithContext(ctx, method, base+path, body)
	if err != nil {
		return nil, err
	}
	resp, err := way.RoundTrip(req)
	if err != nil {
		return nil, fmt.Errorf("ask the leader: %w", err)
	}
	if resp.StatusCode == http.StatusOK {
		return resp.Body, nil
	}
	defer resp.Body.Close()
	var refusal api.ErrorResponse
	if json.NewDecoder(io.LimitReader(resp.Body, rpc.MaxBody)).Decode(&refusal) != nil || refusal.Message == "" {
		refusal.Message = resp.Status
	}
	err = fmt.Errorf("%s%w", refusal.Message, errorKindOnly{errhttp.ToNative(resp.StatusCode)})
	return nil, api.WithSentReason(err, refusal.SentReason())
}

// errorKindOnly wraps an error kind so that it can be matched with errors.Is without adding text to the message.
type errorKindOnly struct{ error }

func (errorKindOnly) Error() string   { return "" }
func (q errorKindOnly) Unwrap() error { return q.error }

// TaskExec runs a command in a task on the task's node.
func (n *node) TaskExec(ctx context.Context, nodeID, taskID string, opts api.ExecOptions) (io.ReadWriteCloser, error) {
	m := n.current()
	if m == nil || m.manager == nil {
		return nil, errNotIn
	}
	return remote.Exec(ctx, m.manager.sessions, nodeID, taskID, opts)
}
