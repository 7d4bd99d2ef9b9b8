package cluster

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/ca"
)

// TestNothingIsTakenFromHTTP2 checks that data received on a closed HTTP/2 connection is left for the HTTP/2
// frame reader. If other code consumed even one byte, all later frames would be parsed incorrectly.
func TestNothingIsTakenFromHTTP2(t *testing.T) {
	home := newAuthority(t, "c1")
	p := startPort(t, PortConfig{Credentials: home.issue("m1", ca.RoleManager, time.Now())})
	const frames = "0123456789012345678901234567890123456789"
	go func() {
		if c, err := p.Listener(ProtocolHTTP).Accept(); err == nil {
			_, _ = io.WriteString(c, frames)
		}
	}()
	transport := NewTransport(func(ctx context.Context, _ string) (*tls.Conn, error) {
		return Dialer{}.dialTLS(ctx, p.Addr().String(), home.issue("w1", ca.RoleWorker, time.Now()).ClientConfig(ProtocolHTTP, ca.Peer{}))
	})
	conn, err := transport.http.DialTLSContext(deadline(t), "tcp", "")
	if err != nil {
		t.Fatal(err)
	}
	first := make([]byte, 1)
	if _, err := io.ReadFull(conn, first); err != nil {
		t.Fatal(err)
	}
	_ = conn.Close()
	lost := errors.New("http2: client connection lost")
	if err := transport.explain(t.Context(), lost); !errors.Is(err, lost) {
		t.Errorf("explained as %v", err)
	}
	rest := make([]byte, len(frames)-1)
	if _, err := io.ReadFull(conn, rest); err != nil || string(first)+string(rest) != frames {
		t.Errorf("%q, then %q, %v; want %q", first, rest, err, frames)
	}
}
