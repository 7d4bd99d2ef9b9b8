package session

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptrace"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/link"
	"github.com/shoal-cluster/shoal/cluster/spool"
)

// protocol is the value that nodes send in the HTTP Upgrade header. After the upgrade, the raw connection
// carries the session, which is several times cheaper per frame than streaming an HTTP/2 request body.
const protocol = "shoal-session"

// expiredDeadline is a deadline in the past, which makes a pending I/O operation fail immediately.
var expiredDeadline = time.Unix(1, 0)

// stream is the leader's end of the connection that carries a session.
type stream struct {
	io.Reader
	net.Conn
	// Data written to spooled is buffered in spool until it is sent.
	spooled io.Writer
	spool   *spool.Conn
}

func (s *stream) Read(p []byte) (int, error) { return s.Reader.Read(p) }

// interrupt aborts all reads and writes that are in progress.
func (s *stream) interrupt() { _ = s.SetDeadline(expiredDeadline) }

// Close closes the connection without sending a TLS close alert, because sending the alert could block.
func (s *stream) Close() error {
	if t, ok := s.Conn.(interface{ NetConn() net.Conn }); ok {
		return t.NetConn().Close()
	}
	return s.Conn.Close()
}

// hijack takes over the connection of a node's HTTP request and returns it as a session stream.
func hijack(w http.ResponseWriter) (*stream, error) {
	conn, rw, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return nil, fmt.Errorf("open session: %w", err)
	}
	link.NoKeepAlive(conn)
	// Bypass the HTTP server's read buffer, which adds overhead to each message and uses memory for each node.
	early, _ := rw.Reader.Peek(rw.Reader.Buffered()) // Peek cannot fail for data that is already buffered.
	s := &stream{Reader: io.MultiReader(bytes.NewReader(slices.Clone(early)), conn), Conn: conn}
	// Release the buffers. They belong to this function after the hijack, but the HTTP server still references them.
	*rw.Reader, *rw.Writer = bufio.Reader{}, bufio.Writer{}
	_, err = io.WriteString(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: "+protocol+"\r\n\r\n")
	if err != nil {
		_ = s.Close()
		return nil, fmt.Errorf("open session: %w", err)
	}
	s.spool, s.spooled = spool.Begin(conn)
	return s, nil
}

// Transport sends a node's requests to the leader.
type Transport interface {
	http.RoundTripper
	// Upgrade sends a request with an Upgrade header. If the other node accepts the upgrade, the response
	// body is the raw connection.
	Upgrade(*http.Request) (*http.Response, error)
}

// connect opens the node's end of a session stream to the leader.
func (c *Client) connect(ctx context.Context, transport Transport, base string) (io.ReadWriteCloser, error) {
	ctx, cancel := context.WithTimeout(ctx, helloTimeout)
	defer cancel()
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(got httptrace.GotConnInfo) { link.NoKeepAlive(got.Conn) }})
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, base+PathSession, http.NoBody)
	if err != nil {
		return nil, err
	}
	req.Header.Set("Connection", "Upgrade")
	req.Header.Set("Upgrade", protocol)
	req.Header.Set(candidateHeader, c.candidate())
	resp, err := transport.Upgrade(req)
	if err != nil {
		return nil, err
	}
	stream, ok := resp.Body.(io.ReadWriteCloser)
	if resp.StatusCode != http.StatusSwitchingProtocols || !ok {
		defer resp.Body.Close()
		return nil, c.refusal(resp)
	}
	return stream, nil
}

// refusal returns the error for a manager's rejection of this node's session request. If the response names
// the leader, refusal also records the leader's address.
func (c *Client) refusal(resp *http.Response) error {
	if holder := resp.Header.Get(holderHeader); holder != "" {
		return &DuplicateError{Holder: holder}
	}
	if id, addr, ok := strings.Cut(resp.Header.Get(LeaderHeader), " "); ok {
		c.cfg.Moved(id, addr)
	}
	msg, _ := io.ReadAll(io.LimitReader(resp.Body, 1024))
	err := fmt.Errorf("the manager refused the session: %s", strings.TrimSpace(string(msg)))
	return api.WithSentReason(err, api.HeaderReason(resp.Header))
}
