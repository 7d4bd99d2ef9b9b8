package simnet

import (
	"net"
	"net/netip"
	"os"
	"syscall"
	"testing"
	"time"
)

func (l lan) listenUDP(p *Process, addr string) *packetConn {
	l.Helper()
	c, err := p.ListenPacket(l.Context(), "udp", addr)
	l.must(err)
	return c.(*packetConn)
}

func (l lan) sendTo(c *packetConn, to string, count int) {
	l.Helper()
	for range count {
		_, err := c.WriteToUDPAddrPort([]byte("ping"), netip.MustParseAddrPort(to))
		l.must(err)
	}
}

// receiveAll returns how many datagrams from host a arrive within a second.
func (l lan) receiveAll(c *packetConn) (count int) {
	l.Helper()
	l.must(c.SetReadDeadline(time.Now().Add(time.Second)))
	for b := make([]byte, 100); ; count++ {
		n, from, err := c.ReadFromUDPAddrPort(b)
		if err != nil {
			l.fails(err, os.ErrDeadlineExceeded)
			return count
		}
		if string(b[:n]) != "ping" || from.String() != addrA {
			l.Fatalf("received %q from %s", b[:n], from)
		}
	}
}

func TestDatagrams(t *testing.T) {
	const broadcast = "198.18.0.255:80"
	for _, c := range []struct {
		name, listen, to string
		fault            func(l lan, b *packetConn)
		least, most      int
	}{
		{"calm", addrB, addrB, func(lan, *packetConn) {}, 1000, 1000},
		{"cut", addrB, addrB, func(l lan, _ *packetConn) { l.Cut("a", "b") }, 0, 0},
		{"cut in the other direction", addrB, addrB, func(l lan, _ *packetConn) { l.Cut("b", "a") }, 1000, 1000},
		{"loss", addrB, addrB, func(l lan, _ *packetConn) { l.Disturb(0.3, 0) }, 650, 750},
		{"delay", addrB, addrB, func(l lan, _ *packetConn) { l.Disturb(0, 3*time.Second) }, 0, 0},
		{"full buffer", addrB, addrB, func(l lan, b *packetConn) { l.must(b.SetReadBuffer(40)) }, 10, 10},
		{"other host", ":80", "198.18.0.9:80", func(lan, *packetConn) {}, 0, 0},
		{"broadcast", ":80", broadcast, func(lan, *packetConn) {}, 1000, 1000},
		{"broadcast to a socket with one address", addrB, broadcast, func(lan, *packetConn) {}, 0, 0},
	} {
		t.Run(c.name, func(t *testing.T) {
			onLAN(t, func(l lan) {
				a, b := l.listenUDP(l.a, ":80"), l.listenUDP(l.b, c.listen)
				c.fault(l, b)
				l.sendTo(a, c.to, 1000)
				if got := l.receiveAll(b); got < c.least || got > c.most {
					l.Errorf("%d datagrams arrived, want %d to %d", got, c.least, c.most)
				}
			})
		})
	}
}

func TestDialUDPSelectsTheSourceAddress(t *testing.T) {
	onLAN(t, func(l lan) {
		c, err := l.a.Dial(l.Context(), "udp", addrB)
		l.must(err)
		if got := c.LocalAddr().(*net.UDPAddr).IP.String(); got != "198.18.0.1" {
			l.Errorf("the source address is %s", got)
		}
		_, err = l.a.Dial(l.Context(), "udp", "[2001:db8::1]:80")
		l.fails(err, syscall.ENETUNREACH)
	})
}

func TestKillClosesUDPSockets(t *testing.T) {
	onLAN(t, func(l lan) {
		c := l.listenUDP(l.a, addrA)
		_, err := l.a.ListenPacket(l.Context(), "udp", ":80")
		l.fails(err, syscall.EADDRINUSE)
		time.AfterFunc(time.Second, l.a.Kill)
		l.readFails(c, net.ErrClosed)
		l.listenUDP(l.a.host.NewProcess(), addrA)
	})
}
