package hostnet

import (
	"context"
	"net"
	"syscall"
)

// system is the operating system's network. It does not wrap connections, because callers need *net.TCPConn
// to read the kernel's measurements and to write without blocking.
type system struct {
	control func(network, addr string, c syscall.RawConn) error
}

func (s system) Dial(ctx context.Context, network, addr string) (net.Conn, error) {
	return (&net.Dialer{Control: s.control}).DialContext(ctx, network, addr)
}

func (s system) Listen(ctx context.Context, network, addr string) (net.Listener, error) {
	return (&net.ListenConfig{Control: s.control}).Listen(ctx, network, addr)
}

func (s system) ListenPacket(ctx context.Context, network, addr string) (PacketConn, error) {
	conn, err := (&net.ListenConfig{Control: s.control}).ListenPacket(ctx, network, addr)
	if err != nil {
		return nil, err
	}
	udp, ok := conn.(*net.UDPConn)
	if !ok {
		_ = conn.Close()
		return nil, net.UnknownNetworkError(network)
	}
	return udp, nil
}

func (system) Interfaces() ([]Interface, error) {
	links, err := net.Interfaces()
	if err != nil {
		return nil, err
	}
	all := make([]Interface, len(links))
	for i, link := range links {
		all[i] = Interface{Name: link.Name, Flags: link.Flags, Addrs: link.Addrs}
	}
	return all, nil
}
