package tunnel

import (
	"context"
	"encoding/json"
	"io"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/bulk"
)

// Endpoint is the API endpoint of a tool.
type Endpoint = endpoint.Endpoint[endpoint.ToolParams, endpoint.Stream, endpoint.Stream]

// Open starts a tool on the service, task or volume that ref names. The stream ends when it is closed or ctx is canceled.
func Open(ctx context.Context, c *client.Client, e Endpoint, ref string, options any) (*Stream, api.ToolTarget, error) {
	var target api.ToolTarget
	body, out := bulk.Pipe(ChunkSize)
	if err := api.WriteFrameJSON(out, api.FrameOptions, options); err != nil {
		return nil, target, err
	}
	ctx, cancel := context.WithCancel(ctx)
	// Ending the request body with an error keeps net/http from reusing a connection that the daemon is about to close.
	context.AfterFunc(ctx, func() { _ = body.Close() })
	response, err := client.Open(ctx, c, e, ref, endpoint.ToolParams{}, body)
	if err != nil {
		cancel()
		return nil, target, err
	}
	context.AfterFunc(ctx, func() { _ = response.Body.Close() })
	kind, payload, err := api.ReadFrame(response.Body)
	if err != nil || kind != api.FrameTarget || json.Unmarshal(payload, &target) != nil {
		cancel()
		return nil, target, ErrLost
	}
	return Client(readCloser{response.Body, cancel}, out), target, nil
}

type readCloser struct {
	io.Reader
	close func()
}

func (r readCloser) Close() error {
	r.close()
	return nil
}
