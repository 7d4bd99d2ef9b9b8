package simnet

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/hostnet"
)

const addrA, addrB = "198.18.0.1:80", "198.18.0.2:80"

// lan is a network with the hosts a and b, which each run one process.
type lan struct {
	*testing.T
	*Network
	a, b *Process
}

func newLAN(t *testing.T) lan {
	n := New(1)
	a := n.AddHost("a", netip.MustParseAddrPort(addrA).Addr())
	b := n.AddHost("b", netip.MustParseAddrPort(addrB).Addr())
	return lan{t, n, a.NewProcess(), b.NewProcess()}
}

// onLAN runs a test with a virtual clock.
func onLAN(t *testing.T, test func(l lan)) {
	synctest.Test(t, func(t *testing.T) { test(newLAN(t)) })
}

func (l lan) must(err error) {
	l.Helper()
	if err != nil {
		l.Fatal(err)
	}
}

func (l lan) listen(p hostnet.Network, addr string) net.Listener {
	l.Helper()
	listener, err := p.Listen(l.Context(), "tcp", addr)
	l.must(err)
	return listener
}

func (l lan) dial(p hostnet.Network, addr string) net.Conn {
	l.Helper()
	c, err := p.Dial(l.Context(), "tcp", addr)
	l.must(err)
	return c
}

// connect returns the two ends of a connection from host a to host b.
func (l lan) connect() (a, b net.Conn) {
	l.Helper()
	listener := l.listen(l.b, addrB)
	defer listener.Close()
	a = l.dial(l.a, addrB)
	b, err := listener.Accept()
	l.must(err)
	return a, b
}

func (l lan) write(c net.Conn, text string) {
	l.Helper()
	_, err := io.WriteString(c, text)
	l.must(err)
}

func (l lan) expect(c net.Conn, want string) {
	l.Helper()
	got := make([]byte, len(want))
	if _, err := io.ReadFull(c, got); err != nil || string(got) != want {
		l.Fatalf("read %q (%v), want %q", got, err, want)
	}
}

func (l lan) fails(err, want error) {
	l.Helper()
	if _, ok := errors.AsType[*net.OpError](err); !ok || !errors.Is(err, want) {
		l.Fatalf("got error %v (%T), want a *net.OpError for %q", err, err, want)
	}
}

func (l lan) readFails(c net.Conn, want error) {
	l.Helper()
	_, err := c.Read(make([]byte, 1))
	l.fails(err, want)
}

// took checks the time since start, and allows for one round trip more.
func (l lan) took(start time.Time, want time.Duration) {
	l.Helper()
	if got := time.Since(start); got < want || got > want+2*maxLatency {
		l.Fatalf("took %s, want %s", got, want)
	}
}
