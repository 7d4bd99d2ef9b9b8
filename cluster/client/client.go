// Package client is the Go client of shoal's own API. Its methods are generated from the declarations in package
// endpoint. For the Docker Engine API, which the same daemon serves, use github.com/docker/docker/client.
//
// Errors of the daemon have the type *Error, and keep their kind: test them with functions such as IsNotFound of
// github.com/containerd/errdefs. Error has the code and the fields that the daemon has sent.
package client

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"

	"github.com/containerd/errdefs"
	"github.com/containerd/errdefs/pkg/errhttp"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
)

// Client sends requests to one daemon. It is safe for concurrent use.
type Client struct {
	base      string
	transport http.RoundTripper
}

// New returns a client for the daemon at a base URL, such as https://manager:2376. The transport supplies the
// credentials: a client certificate, or a token in the Authorization header.
func New(baseURL string, transport http.RoundTripper) *Client {
	return &Client{base: baseURL, transport: transport}
}

// NewUnix returns a client for the daemon that listens on a Unix socket.
func NewUnix(socket string) *Client {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "unix", socket)
	}
	return New("http://shoal", &http.Transport{DialContext: dial})
}

// Error is an error response of the daemon.
type Error struct {
	Status  int
	Message string
	// Reason is the code and the fields that the daemon has sent, or nil. api.ReasonOf also works without them.
	Reason *api.Reason
}

// Error returns the message with the prefix that Docker's client uses.
func (e *Error) Error() string { return "Error response from daemon: " + e.Message }

// Unwrap returns the errdefs error that corresponds to the status, with the reason attached.
func (e *Error) Unwrap() error {
	kind := errhttp.ToNative(e.Status)
	if e.Status == http.StatusUnauthorized {
		kind = errdefs.ErrUnauthenticated
	}
	return api.WithSentReason(kind, e.Reason)
}

// Call sends a request to an endpoint and decodes the response. ref is the value of the variable in the path, if there
// is one. The methods of Client are more convenient, unless the endpoint is chosen at run time.
func Call[Params, Request, Response any](
	ctx context.Context, c *Client, e endpoint.Endpoint[Params, Request, Response], ref string, params Params, request Request,
) (Response, error) {
	return decode[Response](send(ctx, c, e, ref, params, request))
}

// send is like Open, but encodes the request as JSON.
func send[Params, Request, Response any](
	ctx context.Context, c *Client, e endpoint.Endpoint[Params, Request, Response], ref string, params Params, request Request,
) (*http.Response, error) {
	var body io.Reader
	if _, none := any(request).(endpoint.None); !none {
		raw, err := json.Marshal(request)
		if err != nil {
			return nil, fmt.Errorf("encode the request for %s: %w", e.Path, err)
		}
		body = bytes.NewReader(raw)
	}
	return Open(ctx, c, e, ref, params, body)
}

// decode reads the JSON body of a response, and closes it.
func decode[Response any](response *http.Response, err error) (Response, error) {
	var result Response
	if err != nil {
		return result, err
	}
	defer response.Body.Close()
	if _, none := any(result).(endpoint.None); none {
		return result, nil
	}
	err = json.NewDecoder(response.Body).Decode(&result)
	return result, err
}

// Open sends a request to an endpoint and returns the response without reading its body, which the caller must close.
// The request body may be nil.
func Open[Params, Request, Response any](
	ctx context.Context, c *Client, e endpoint.Endpoint[Params, Request, Response], ref string, params Params, body io.Reader,
) (*http.Response, error) {
	query, header, err := endpoint.EncodeParams(params)
	if err != nil {
		return nil, err
	}
	target := e.PathTo(ref)
	if len(query) > 0 {
		target += "?" + query.Encode()
	}
	switch {
	case e.RequestMedia != "":
		header.Set("Content-Type", e.RequestMedia)
	case body != nil:
		header.Set("Content-Type", "application/json")
	}
	return c.Do(ctx, e.Method, target, header, body)
}

// GetDocker reads from an endpoint of the Docker Engine API. Unlike Docker's client, it can decode the fields that shoal
// adds to a response.
func GetDocker[Response any](ctx context.Context, c *Client, target string) (Response, error) {
	return decode[Response](c.Do(ctx, http.MethodGet, target, nil, nil))
}

// PostDocker is like GetDocker, for a POST request with a JSON body.
func PostDocker[Response, Request any](ctx context.Context, c *Client, target string, request Request) (Response, error) {
	raw, err := json.Marshal(request)
	if err != nil {
		var none Response
		return none, fmt.Errorf("encode the request for %s: %w", target, err)
	}
	header := http.Header{"Content-Type": {"application/json"}}
	return decode[Response](c.Do(ctx, http.MethodPost, target, header, bytes.NewReader(raw)))
}

// Do sends any request, and converts a response with an error status to an *Error. It is meant for endpoints of the
// Docker Engine API whose responses have fields that Docker's client drops. The caller must close the response body.
func (c *Client) Do(ctx context.Context, method, target string, header http.Header, body io.Reader) (*http.Response, error) {
	request, err := http.NewRequestWithContext(ctx, method, c.base+target, body)
	if err != nil {
		return nil, err
	}
	maps.Copy(request.Header, header)
	response, err := (&http.Client{Transport: c.transport}).Do(request)
	if failed, ok := errors.AsType[*url.Error](err); ok {
		// Return the error without the request URL, because the URL contains a placeholder host name that
		// would confuse users.
		return nil, failed.Err
	}
	if err != nil || response.StatusCode < http.StatusBadRequest {
		return response, err
	}
	defer response.Body.Close()
	var refusal api.ErrorResponse
	if err := json.NewDecoder(response.Body).Decode(&refusal); err != nil || refusal.Message == "" {
		refusal.Message = response.Status
	}
	return nil, &Error{Status: response.StatusCode, Message: refusal.Message, Reason: refusal.SentReason()}
}
