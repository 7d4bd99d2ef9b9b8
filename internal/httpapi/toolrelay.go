package httpapi

import (
	"cmp"
	"context"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/bulk"
	"github.com/shoal-cluster/shoal/cluster/tunnel"
)

// relayTool copies frames between a client and a node until the node has sent its result, or either side disconnects.
func relayTool(w http.ResponseWriter, r *request, node io.ReadWriteCloser, target api.ToolTarget) {
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	context.AfterFunc(ctx, func() { _ = node.Close() })
	rc := http.NewResponseController(w)
	client := flushing{w, rc}
	w.Header().Set("Content-Type", endpoint.MediaExec)
	if api.WriteFrameJSON(client, api.FrameTarget, target) != nil {
		return
	}
	var copiers sync.WaitGroup
	copiers.Go(func() {
		defer cancel()
		_ = bulk.Copy(node, r.Body) // The node may stop reading before its result has been relayed.
		_, _ = io.Copy(io.Discard, r.Body)
	})
	// The queue holds a full window of data and of acknowledgments. If these frames stayed unread because of a suspended
	// client, HTTP/2 flow control would block the node's other requests to the leader.
	const queueLimit = (tunnel.Window + 1) * tunnel.ChunkSize
	sendQueued(client, queueLimit, cancel, func(queue io.Writer) {
		if hasResult, _ := copyFrames(queue, node); !hasResult {
			_ = api.WriteFrameJSON(queue, api.FrameResult, api.ExecResult{Error: cmp.Or(r.lost(), tunnel.ErrLost).Error()})
		}
	})
	cancel()
	// Closing the connection at once could make a client that is still sending lose the result.
	_ = rc.SetReadDeadline(time.Now().Add(resultTime))
	copiers.Wait()
}

// sendQueued sends to a client what produce writes into a queue of limit bytes. Frames that queue up are sent together. If the
// client fails, sendQueued calls interrupt, which must make produce return.
func sendQueued(client io.Writer, limit int, interrupt func(), produce func(queue io.Writer)) {
	queued, queue := bulk.Pipe(limit)
	var sending sync.WaitGroup
	sending.Go(func() {
		if _, err := queued.WriteTo(client); err != nil {
			_ = queued.Close()
			interrupt()
		}
	})
	produce(queue)
	_ = queue.Close()
	sending.Wait()
}
