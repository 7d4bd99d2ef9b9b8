package buildkit

import (
	"context"
	"io"
	"net"
	"net/http"
	"sync"
)

// methodSession is the engine's gRPC method that carries a session. Its messages have the session's bytes as field 1.
const methodSession = "/moby.buildkit.v1.Control/Session"

// ServeOverGRPC answers the engine's calls in a gRPC stream, until the stream ends or ctx is canceled. engine is a new
// connection to the engine's API. This replaces the /session endpoint, which is deprecated since API version 1.53.
func (s *Session) ServeOverGRPC(ctx context.Context, engine net.Conn) error {
	defer engine.Close()
	transport := &http.Transport{
		Protocols:   new(http.Protocols),
		DialContext: func(context.Context, string, string) (net.Conn, error) { return engine, nil },
	}
	transport.Protocols.SetUnencryptedHTTP2(true)
	ctx, cancel := context.WithCancel(ctx)
	session, stream := net.Pipe()
	var serving sync.WaitGroup
	defer serving.Wait()
	defer cancel()
	serving.Go(func() { s.Serve(ctx, session) })
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://engine"+methodSession, &messageReader{from: stream})
	if err != nil {
		return err
	}
	request.Header = s.Headers()
	request.Header.Set("Content-Type", "application/grpc")
	request.Header.Set("Te", "trailers")
	response, err := transport.RoundTrip(request)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	for {
		message, err := readMessage(response.Body)
		if err != nil {
			return streamError(response, err)
		}
		// A write fails only if the session has ended. Reading continues, because the engine sends its reason last.
		_, _ = io.WriteString(stream, decode(message).text(1))
	}
}

// streamError returns the reason why a gRPC stream has ended.
func streamError(response *http.Response, err error) error {
	for _, fields := range []http.Header{response.Trailer, response.Header} {
		if text := fields.Get("Grpc-Message"); text != "" {
			return statusError{codeUnknown, text}
		}
	}
	return err
}

// messageReader returns the bytes of a connection as gRPC messages.
type messageReader struct {
	from   io.ReadCloser
	buffer [32 << 10]byte
	unread []byte
}

func (m *messageReader) Read(p []byte) (int, error) {
	if len(m.unread) == 0 {
		n, err := m.from.Read(m.buffer[:])
		if err != nil {
			return 0, err
		}
		m.unread = framed(encode(m.buffer[:n]))
	}
	n := copy(p, m.unread)
	m.unread = m.unread[n:]
	return n, nil
}

func (m *messageReader) Close() error { return m.from.Close() }
