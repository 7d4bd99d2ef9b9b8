package testbed

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testbed/webapp"
)

// getTime is the timeout of Get: longer than any intentional delay, and short
// enough for a developer to wait.
const getTime = 20 * time.Second

// Dial opens a connection from the host's network namespace. The address must contain an IP address or
// "localhost", not a domain name.
func (h *Host) Dial(ctx context.Context, network, address string) (net.Conn, error) {
	if h.pid == 0 {
		return nil, fmt.Errorf("host %s is not up", h.Name)
	}
	if rest, ok := strings.CutPrefix(address, "localhost:"); ok {
		address = "127.0.0.1:" + rest
	}
	// Accept only IP addresses. Go would resolve a name, and try a second address family, on other threads
	// that are not in the host's network namespace.
	if host, _, err := net.SplitHostPort(address); err != nil {
		return nil, err
	} else if net.ParseIP(host) == nil {
		return nil, fmt.Errorf("dial from %s: %q is not an address", h.Name, host)
	}
	var conn net.Conn
	err := h.OnNetwork(func() (err error) {
		conn, err = new(net.Dialer).DialContext(ctx, network, address)
		return err
	})
	return conn, err
}

// Listen listens in the host's network.
func (h *Host) Listen(network, address string) (net.Listener, error) {
	var l net.Listener
	err := h.OnNetwork(func() (err error) {
		l, err = net.Listen(network, address)
		return err
	})
	return l, err
}

// HTTP returns an HTTP client that connects from the testbed host. The client does not reuse connections, so
// that each request is load balanced separately.
func (h *Host) HTTP() *http.Client {
	return &http.Client{Transport: &http.Transport{DialContext: h.Dial, DisableKeepAlives: true}}
}

// Answer is the response that Get returns. Report is set if the response came from the test image's web server.
type Answer struct {
	Code int
	Body string
	webapp.Report
}

// Get sends an HTTP GET request from the testbed host over a new connection.
func (h *Host) Get(url string) (Answer, error) {
	ctx, cancel := context.WithTimeout(context.Background(), getTime)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return Answer{}, err
	}
	req.Header.Set("Accept", "application/json")
	resp, err := h.HTTP().Do(req)
	if err != nil {
		return Answer{}, fmt.Errorf("from %s: %w", h.Name, err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		return Answer{}, fmt.Errorf("from %s: read %s: %w", h.Name, url, err)
	}
	a := Answer{Code: resp.StatusCode, Body: string(body)}
	if resp.Header.Get("Content-Type") == "application/json" {
		if err := json.Unmarshal(body, &a.Report); err != nil {
			return a, fmt.Errorf("from %s: decode %s: %w", h.Name, url, err)
		}
	}
	return a, nil
}

// AskUDP sends a datagram to a webapp and returns its report. If no answer
// arrives within wait, it returns an error and does not retry, as the caller
// may expect the loss.
func (h *Host) AskUDP(address, payload string, wait time.Duration) (webapp.Report, error) {
	ctx, cancel := context.WithTimeout(context.Background(), wait)
	defer cancel()
	conn, err := h.Dial(ctx, "udp", address)
	if err != nil {
		return webapp.Report{}, err
	}
	defer conn.Close()
	if err := conn.SetDeadline(time.Now().Add(wait)); err != nil {
		return webapp.Report{}, err
	}
	if _, err := io.WriteString(conn, payload); err != nil {
		return webapp.Report{}, fmt.Errorf("from %s: %w", h.Name, err)
	}
	buf := make([]byte, 64<<10)
	n, err := conn.Read(buf)
	if err != nil {
		return webapp.Report{}, fmt.Errorf("from %s: %w", h.Name, err)
	}
	var rep webapp.Report
	if err := json.Unmarshal(buf[:n], &rep); err != nil {
		return webapp.Report{}, fmt.Errorf("from %s: decode answer of %s: %w", h.Name, address, err)
	}
	return rep, nil
}
