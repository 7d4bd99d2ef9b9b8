package router

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/lb"
)

// update is the message in which the daemon sends the router process the changes since the previous update.
type update struct {
	All   bool // The update replaces the router's whole state.
	Set   []lb.HTTPService
	Gone  []string // The IDs of removed services.
	Ports [2]port  // The ports for HTTP and HTTPS.
	// API is the socket of the daemon's API. The router process uses it to detect a downgrade to a daemon
	// without the built-in reverse proxy; see abandoned.
	API string
	// Proxies lists all trusted proxies, which may report the client's IP address.
	Proxies []netip.Prefix
	// Subnets lists the subnets of the cluster's networks on this node.
	Subnets []netip.Prefix
	// Console is the domain whose requests the daemon serves, or "" if there is none.
	Console string `json:",omitempty"`
	// AppLogins is sent only if it has changed, because it has an entry for each token.
	AppLogins *api.AppLogins `json:",omitempty"`
	// OutOfService makes the health checks of load balancers fail.
	OutOfService bool `json:",omitempty"`
}

// port is a port that the router process should listen on.
type port struct {
	Addr string // In the format of net.Listen.
	// Taken is the reason why the router must not listen on the port now, or "" if it may.
	Taken string
}

// peer is an HTTP client for a Unix socket of the daemon or the router process.
type peer struct {
	client http.Client
	socket string
}

func newPeer(dir directory, socket string) *peer {
	return &peer{socket: socket, client: http.Client{Transport: &http.Transport{
		DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
			return dir.dial(ctx, socket)
		},
		MaxIdleConnsPerHost: 16,
		IdleConnTimeout:     time.Minute,
		DisableCompression:  true,
	}}}
}

func (p *peer) close() { p.client.CloseIdleConnections() }

// call sends in as JSON and decodes the response into out. Either may be nil.
func (p *peer) call(ctx context.Context, path string, in, out any) error {
	method, body := http.MethodGet, io.Reader(nil)
	if in != nil {
		b, err := json.Marshal(in)
		if err != nil {
			return err
		}
		method, body = http.MethodPost, bytes.NewReader(b)
	}
	req, err := http.NewRequestWithContext(ctx, method, "http://router/"+path, body)
	if err != nil {
		return err
	}
	// An idle connection may belong to a process that has exited. This header marks the request as safe to
	// repeat, so that the client retries on a new connection.
	req.Header["Idempotency-Key"] = nil
	resp, err := p.client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if resp.StatusCode >= 300 {
		text, _ := io.ReadAll(io.LimitReader(resp.Body, 4096))
		return errors.New(strings.TrimSpace(string(text)))
	}
	if out == nil {
		_, err := io.Copy(io.Discard, resp.Body)
		return err
	}
	if err := json.NewDecoder(resp.Body).Decode(out); err != nil {
		return fmt.Errorf("read the response from %s: %w", p.socket, err)
	}
	return nil
}

// answer writes v as a JSON response, or an error response if err is not nil.
func answer(w http.ResponseWriter, v any, err error) {
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	_ = json.NewEncoder(w).Encode(v) // The client may have disconnected.
}
