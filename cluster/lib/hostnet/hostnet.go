// Package hostnet is the network through which a node reaches other nodes and learns its own IP addresses.
// In production it is the operating system's network. The simulation replaces it, so that several nodes can
// run in one process.
package hostnet

import (
	"context"
	"net"
	"net/netip"
	"syscall"
)

// Network is the network of one host. In a configuration, nil means the operating system's network; see Or.
// The methods take the same arguments, and return the same kinds of errors and addresses, as those of
// package net.
type Network interface {
	Dial(ctx context.Context, network, addr string) (net.Conn, error)
	Listen(ctx context.Context, network, addr string) (net.Listener, error)
	// ListenPacket opens a UDP socket.
	ListenPacket(ctx context.Context, network, addr string) (PacketConn, error)
	Interfaces() ([]Interface, error)
}

// PacketConn is the part of *net.UDPConn that nodes use.
type PacketConn interface {
	ReadFromUDPAddrPort(b []byte) (int, netip.AddrPort, error)
	WriteToUDPAddrPort(b []byte, to netip.AddrPort) (int, error)
	SetReadBuffer(bytes int) error
	LocalAddr() net.Addr
	Close() error
}

// Interface is a network interface.
type Interface struct {
	Name  string
	Flags net.Flags
	// Addrs returns the interface's IP addresses, which are of type *net.IPNet. It is a function because each
	// call is a request to the kernel, and a host with many containers has many interfaces.
	Addrs func() ([]net.Addr, error)
}

// Or returns n, or the operating system's network if n is nil.
func Or(n Network) Network { return OrWith(n, nil) }

// OrWith is like Or, but the operating system's network calls control to set the options of each new socket,
// as net.Dialer does. Other networks have no file descriptors, and do not call control.
func OrWith(n Network, control func(network, addr string, c syscall.RawConn) error) Network {
	if n != nil {
		return n
	}
	return system{control}
}

// Reset closes a TCP connection with a reset, and drops unsent data.
func Reset(c net.Conn) {
	if tcp, ok := c.(interface{ SetLinger(seconds int) error }); ok {
		_ = tcp.SetLinger(0) // This call fails only if the connection is closed.
	}
	_ = c.Close()
}
