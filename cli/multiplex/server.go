package multiplex

import (
	"bufio"
	"context"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
)

// Dialer connects to the daemon's socket.
type Dialer func(context.Context) (*net.UnixConn, error)

// Serve connects a client's input and output to the daemon. A client that does not begin with the offer gets a single
// connection. Reads of the input cannot be interrupted, so they may outlast the call.
func Serve(ctx context.Context, in io.Reader, out io.Writer, dial Dialer) error {
	first, err := dial(ctx)
	if err != nil {
		return err
	}
	done := make(chan error, 1)
	go func() {
		input := bufio.NewReader(in)
		if !skipOffer(input) {
			done <- relay(ctx, first, input, out)
			return
		}
		done <- errors.Join(first.Close(), serveStreams(ctx, input, out, dial))
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// skipOffer consumes the offer if the input begins with it. It stops at the first byte that differs, because another request
// may be shorter than the offer.
func skipOffer(in *bufio.Reader) bool {
	for n := 1; n <= len(offer); n++ {
		if start, err := in.Peek(n); err != nil || string(start) != offer[:n] {
			return false
		}
	}
	_, err := in.Discard(len(offer))
	return err == nil
}

// relay copies in both directions until the daemon closes the connection. The daemon may still send after the input has ended.
func relay(ctx context.Context, daemon *net.UnixConn, in io.Reader, out io.Writer) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { _ = daemon.Close() })
	go func() {
		if _, err := io.Copy(daemon, in); err == nil {
			_ = daemon.CloseWrite() // It fails only if the connection is closed already.
		}
	}()
	_, err := io.Copy(out, daemon)
	return err
}

func serveStreams(ctx context.Context, in io.Reader, out io.Writer, dial Dialer) error {
	if _, err := io.WriteString(out, acceptance); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	conn := &Pipes{Reader: in, Writer: out}
	conn.OnClose = func() error {
		cancel()
		return nil
	}
	server := &http.Server{
		Protocols: onlyHTTP2(),
		HTTP2:     http2Config(),
		Handler:   http.HandlerFunc(dial.serveStream),
		ErrorLog:  log.New(io.Discard, "", 0), // ssh would print the log between the output of the user's command.
	}
	if err := server.Serve(&singleListener{Conn: conn, closed: ctx.Done()}); !errors.Is(err, net.ErrClosed) {
		return err
	}
	return nil
}

func (dial Dialer) serveStream(w http.ResponseWriter, r *http.Request) {
	daemon, err := dial(r.Context())
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadGateway)
		return
	}
	_ = http.NewResponseController(w).Flush()              // If the client has left, relay returns at once.
	_ = relay(r.Context(), daemon, r.Body, flushWriter{w}) // The client sees a failure as the end of the connection.
}

type flushWriter struct{ to http.ResponseWriter }

func (w flushWriter) Write(p []byte) (int, error) {
	n, err := w.to.Write(p)
	if err != nil {
		return n, err
	}
	return n, http.NewResponseController(w.to).Flush()
}

// singleListener accepts one connection, and then waits until that connection is closed.
type singleListener struct {
	net.Conn
	closed     <-chan struct{}
	isAccepted bool
}

func (l *singleListener) Accept() (net.Conn, error) {
	if l.isAccepted {
		<-l.closed
		return nil, net.ErrClosed
	}
	l.isAccepted = true
	return l.Conn, nil
}

func (l *singleListener) Addr() net.Addr { return l.LocalAddr() }
