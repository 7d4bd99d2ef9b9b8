package wireguard

import (
	"net"
	"reflect"
	"sync/atomic"

	"golang.zx2c4.com/wireguard/conn"
)

// udpSocket wraps wireguard-go's UDP socket so that it works with both IP versions at once. The original
// reuses the memory for destination addresses, and after an IPv4 address it fills in only four bytes of an
// IPv6 address, so the packet goes to the wrong host. udpSocket therefore sends each IP version through a
// separate value, and both values share the same sockets.
//
// wireguard-go watches for route changes only with its own socket type. With udpSocket, packets to a peer
// keep using the old interface after a route change, until a packet from that peer arrives on another
// interface or a handshake is repeated.
type udpSocket struct {
	conn.Bind                                // never opened; provides the methods that need no socket
	open      atomic.Pointer[bindsByVersion] // nil while the socket is not open
}

type bindsByVersion struct{ four, six conn.Bind }

// NewBind returns a UDP socket for a userspace WireGuard device.
func NewBind() conn.Bind { return &udpSocket{Bind: conn.NewStdNetBind()} }

func (u *udpSocket) Open(port uint16) ([]conn.ReceiveFunc, uint16, error) {
	four := conn.NewStdNetBind()
	receive, port, err := four.Open(port)
	if err != nil {
		return nil, 0, err
	}
	// Copying the value is safe at this point, because its lock is not held and its pools have not been used.
	six := conn.NewStdNetBind()
	reflect.ValueOf(six).Elem().Set(reflect.ValueOf(four).Elem())
	u.open.Store(&bindsByVersion{four, six})
	return receive, port, nil
}

func (u *udpSocket) Close() error {
	if open := u.open.Swap(nil); open != nil {
		return open.four.Close()
	}
	return nil
}

func (u *udpSocket) Send(packets [][]byte, to conn.Endpoint) error {
	switch open := u.open.Load(); {
	case open == nil:
		return net.ErrClosed
	case to.DstIP().Is6():
		return open.six.Send(packets, to)
	default:
		return open.four.Send(packets, to)
	}
}
