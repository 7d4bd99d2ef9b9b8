package rpc

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"net/http"
	"strings"

	"github.com/containerd/errdefs/pkg/errhttp"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/api"
)

// Open posts a request to a specific node and returns the response body, whose length is not limited. The
// caller must close the body.
func (d Download[In]) Open(ctx context.Context, c *Client, nodeID, addr string, in In) (io.ReadCloser, error) {
	raw, err := encode(in)
	if err != nil {
		return nil, err
	}
	return d.stream().Exchange(ctx, c, nodeID, addr, bytes.NewReader(raw))
}

// Exchange is like Open, but streams a request body of any length while the response is being read.
func (s Stream) Exchange(ctx context.Context, c *Client, nodeID, addr string, in io.Reader) (io.ReadCloser, error) {
	req, err := http.NewRequestWithContext(ctx, cmp.Or(s.Method, http.MethodPost), "https://"+addr+s.Path, in)
	if err != nil {
		return nil, err
	}
	t := c.transport(nodeID, addr)
	resp, err := t.RoundTrip(req)
	if err != nil {
		t.CloseIdleConnections()
		return nil, err
	}
	body := &streamed{resp.Body, t}
	if resp.StatusCode != http.StatusOK {
		defer body.Close()
		text, err := io.ReadAll(io.LimitReader(body, MaxBody))
		refusal := errors.Join(errhttp.ToNative(resp.StatusCode), errors.New(strings.TrimSpace(string(text))), err)
		return nil, api.WithSentReason(refusal, api.HeaderReason(resp.Header))
	}
	return body, nil
}

// streamed is a response body with a dedicated connection, which is closed together with the body.
type streamed struct {
	io.ReadCloser
	transport *cluster.Transport
}

func (s *streamed) Close() error {
	err := s.ReadCloser.Close()
	s.transport.CloseIdleConnections()
	return err
}
