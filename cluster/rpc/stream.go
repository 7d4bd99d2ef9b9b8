package rpc

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"

	"github.com/containerd/errdefs/pkg/errhttp"

	"shoal/cluster"
)

// Open posts a request to a specific node, and returns the body of its response, which may
// have any length. The caller must close it.
func (c *Client) Open(ctx context.Context, nodeID, addr, path string, in any) (io.ReadCloser, error) {
	raw, err := json.Marshal(in)
	if err != nil {
		return nil, err
	}
	return c.Exchange(ctx, nodeID, addr, path, bytes.NewReader(raw))
}

// Exchange is like Open for a request of any length, which goes on while the response is read.
func (c *Client) Exchange(ctx context.Context, nodeID, addr, path string, in io.Reader) (io.ReadCloser, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "https://"+addr+path, in)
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
		return nil, errors.Join(errhttp.ToNative(resp.StatusCode), errors.New(strings.TrimSpace(string(text))), err)
	}
	return body, nil
}

// streamed is the body of a response that has a connection of its own.
type streamed struct {
	io.ReadCloser
	transport *cluster.Transport
}

func (s *streamed) Close() error {
	err := s.ReadCloser.Close()
	s.transport.CloseIdleConnections()
	return err
}
