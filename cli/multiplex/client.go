package multiplex

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/lib/bounded"
)

// ErrUnsupported means that the server has not accepted the offer. The connection leads to the daemon, and remains usable.
var ErrUnsupported = errors.New("the server cannot share a connection")

// DialError means that the session works, but that the server cannot connect to its daemon.
type DialError string

func (e DialError) Error() string { return string(e) }

// Session is the client's end of a shared connection.
type Session struct{ conn *http.ClientConn }

// Offer asks the server to share a new connection. To cancel the call, close the connection.
func Offer(conn net.Conn) (*Session, error) {
	// If the server has exited, its output says more than the failed write.
	_, writeErr := io.WriteString(conn, offer)
	// The server sends nothing after its response until the client continues, so the buffer can be dropped.
	response, err := http.ReadResponse(bufio.NewReader(io.LimitReader(conn, bounded.MaxLine)), &http.Request{Method: http.MethodHead})
	if err != nil {
		return nil, fmt.Errorf("the daemon does not answer: %w", err)
	}
	if err := errors.Join(writeErr, response.Body.Close()); err != nil {
		return nil, err
	}
	if response.StatusCode != http.StatusSwitchingProtocols {
		return nil, ErrUnsupported
	}
	transport := &http.Transport{
		Protocols:          onlyHTTP2(),
		HTTP2:              http2Config(),
		DisableCompression: true,
		DialContext:        func(context.Context, string, string) (net.Conn, error) { return conn, nil },
	}
	shared, err := transport.NewClientConn(context.Background(), "http", "shoal:80")
	if err != nil {
		return nil, err
	}
	return &Session{shared}, nil
}

// Dial opens a connection to the daemon. The context covers only connecting.
func (s *Session) Dial(ctx context.Context) (net.Conn, error) {
	lifetime, cancel := context.WithCancel(context.Background())
	defer context.AfterFunc(ctx, cancel)()
	body, input := io.Pipe()
	end := func() error {
		cancel()
		return body.Close()
	}
	request, err := http.NewRequestWithContext(lifetime, http.MethodConnect, "http://shoal:80", body)
	if err != nil {
		return nil, errors.Join(err, end())
	}
	response, err := s.conn.RoundTrip(request)
	if err != nil {
		return nil, errors.Join(err, end())
	}
	conn := &Pipes{Reader: response.Body, Writer: input}
	conn.OnClose = func() error {
		err := end()
		_ = response.Body.Close() // The error only says that the request was canceled.
		return err
	}
	if response.StatusCode != http.StatusOK {
		text, err := io.ReadAll(io.LimitReader(conn, bounded.MaxLine))
		return nil, errors.Join(DialError(strings.TrimSpace(string(text))), err, conn.Close())
	}
	return conn, nil
}

// Close closes the shared connection, and with it all connections to the daemon.
func (s *Session) Close() error { return s.conn.Close() }
