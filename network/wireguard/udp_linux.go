package wireguard

import (
	"net"
	"reflect"
	"sync/atomic"

	"golang.zx2c4.com/wireguard/conn"
)

// udpSocket is wireguard-go's socket, made fit for both IP versions at once. That one reuses the memory of
// destination addresses, and after an IPv4 address it fills in only four bytes of an IPv6 address: the packet
// goes to a stranger. So each version sends through a value of its own, and both have the same sockets.
//
// wireguard-go watches routes only for its own type. With this one, packets to a peer keep their interface
// after a route has changed, until one of that peer arrives by another, or a handshake is repeated.
type udpSocket struct {
	conn.Bind                                // never opened: for the methods that need no socket
	open      atomic.Pointer[bindsByVersion] // nil unless it is open
}

type bindsByVersion struct{ four, six conn.Bind }

// NewBind returns the UDP socket of a device.
func NewBind() conn.Bind { return &udpSocket{Bind: conn.NewStdNetBind()} }

func (u *udpSocket) Open(port uint16) ([]conn.ReceiveFunc, uint16, error) {
	four := conn.NewStdNetBind()
	receive, port, err := four.Open(port)
	if err != nil {
		return nil, 0, err
	}
	// It may be copied now: its lock is free, and its pools have not been used.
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
