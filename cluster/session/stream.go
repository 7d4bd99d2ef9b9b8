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

	"shoal/internal/link"
	"shoal/internal/spool"
)

// protocol is what nodes ask for in the Upgrade header: the connection itself is then the
// session. Each frame costs several times less than as the body of an HTTP/2 request.
const protocol = "shoal-session"

// past is a deadline that ends an operation at once.
var past = time.Unix(1, 0)

// stream is what a session runs over, at the leader's end.
type stream struct {
	io.Reader
	net.Conn
	// What is written to spooled waits in spool.
	spooled io.Writer
	spool   *spool.Conn
}

func (s *stream) Read(p []byte) (int, error) { return s.Reader.Read(p) }

// interrupt ends reads and writes in progress.
func (s *stream) interrupt() { _ = s.SetDeadline(past) }

// Close closes the connection without a TLS alert, which could block.
func (s *stream) Close() error {
	if t, ok := s.Conn.(interface{ NetConn() net.Conn }); ok {
		return t.NetConn().Close()
	}
	return s.Conn.Close()
}

// hijack turns the connection of a node's request into a stream.
func hijack(w http.ResponseWriter) (*stream, error) {
	conn, rw, err := http.NewResponseController(w).Hijack()
	if err != nil {
		return nil, fmt.Errorf("open session: %w", err)
	}
	link.NoKeepAlive(conn)
	// Read past the HTTP server's buffer, which costs each message, and memory for each node.
	early, _ := rw.Reader.Peek(rw.Reader.Buffered()) // of that size it cannot fail
	s := &stream{Reader: io.MultiReader(bytes.NewReader(slices.Clone(early)), conn), Conn: conn}
	*rw.Reader, *rw.Writer = bufio.Reader{}, bufio.Writer{} // they are ours now, but the server refers to them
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
	// Upgrade sends a request with an Upgrade header. If the other node agrees, the
	// response's body is the connection.
	Upgrade(*http.Request) (*http.Response, error)
}

// connect opens a stream to the leader, at the node's end.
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

// refusal returns why a manager gives this node no session. It may know who leads.
func (c *Client) refusal(resp *http.Response) error {
	if id, addr, ok := strings.Cut(resp.Header.Get(LeaderHeader), " "); ok {
		c.cfg.Moved(id, addr)
	}
	msg, _ := io.ReadAll(io.LimitReader(resp.Body, 1024))
	return fmt.Errorf("refused: %s", strings.TrimSpace(string(msg)))
}
