package httpapi

import (
	"cmp"
	"context"
	"io"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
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
		_, _ = io.Copy(node, r.Body) // The node may stop reading before its result has been relayed.
		_, _ = io.Copy(io.Discard, r.Body)
	})
	// The queue holds a full window of data and of acknowledgments. If these frames stayed unread because of a suspended
	// client, HTTP/2 flow control would block the node's other requests to the leader.
	queue := make(frameQueue, 3*tunnel.Window)
	copiers.Go(func() {
		defer close(queue)
		if hasResult, _ := copyFrames(queue, node); !hasResult {
			_ = api.WriteFrameJSON(queue, api.FrameResult, api.ExecResult{Error: cmp.Or(r.lost(), tunnel.ErrLost).Error()})
		}
	})
	for frame := range queue {
		if _, err := client.Write(frame); err != nil {
			cancel()
		}
	}
	cancel()
	// Closing the connection at once could make a client that is still sending lose the result.
	_ = rc.SetReadDeadline(time.Now().Add(resultTime))
	copiers.Wait()
}

type frameQueue chan []byte

func (q frameQueue) Write(frame []byte) (int, error) {
	q <- slices.Clone(frame)
	return len(frame), nil
}
