package gossip

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"syscall"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/cluster/lib/hostnet"
)

// Port is the part of cluster.Port that gossip needs.
type Port interface {
	Ready() <-chan struct{}
	Addr() net.Addr
	Listener(protocol string) net.Listener
	Dial(ctx context.Context, addr, protocol string, expect ca.Peer) (*tls.Conn, error)
}

// network is the interface through which gossip sends and receives packets and streams. Tests replace it with
// a simulated network.
type network interface {
	// Read waits for a packet.
	Read(buf []byte) (int, netip.AddrPort, error)
	// Write sends a packet.
	Write(packet []byte, to netip.AddrPort) error
	// Broadcast sends a packet to all hosts on this host's network segments.
	Broadcast(packet []byte)
	// Accept waits for a stream from a node of the cluster.
	Accept() (net.Conn, error)
	// Dial opens a stream to the node with this ID.
	Dial(ctx context.Context, addr netip.AddrPort, nodeID string) (net.Conn, error)
	// ProbeTCP reports whether a host's kernel answers a TCP connection attempt at an address, whether or not
	// the daemon is running.
	ProbeTCP(ctx context.Context, addr netip.AddrPort) bool
	// Close makes pending Read and Accept calls return.
	Close() error
}

// socketBuffer is the size of the UDP receive buffer. It must hold the packets that arrive while the daemon
// is starved of CPU, so that CPU starvation does not look like packet loss.
const socketBuffer = 2 << 20

// portNetwork uses UDP for packets, with the same port number as the cluster's TCP
// port.
type portNetwork struct {
	host     hostnet.Network
	port     Port
	listener net.Listener
	udp      hostnet.PacketConn
	number   uint16
	once     sync.Once
}

func openPort(ctx context.Context, host hostnet.Network, port Port) (network, error) {
	select {
	case <-port.Ready():
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	tcp, err := netip.ParseAddrPort(port.Addr().String())
	if err != nil {
		return nil, fmt.Errorf("determine the cluster port number: %w", err)
	}
	udp, err := host.ListenPacket(ctx, "udp", tcp.String())
	if err != nil {
		return nil, fmt.Errorf("listen for gossip: %w", err)
	}
	_ = udp.SetReadBuffer(socketBuffer) // The kernel may limit the buffer to a smaller size, which is acceptable.
	return &portNetwork{host: host, port: port, listener: port.Listener(cluster.ProtocolGossip), udp: udp, number: tcp.Port()}, nil
}

func (n *portNetwork) Read(buf []byte) (int, netip.AddrPort, error) {
	size, from, err := n.udp.ReadFromUDPAddrPort(buf)
	return size, netip.AddrPortFrom(from.Addr().Unmap(), from.Port()), err
}

func (n *portNetwork) Write(packet []byte, to netip.AddrPort) error {
	_, err := n.udp.WriteToUDPAddrPort(packet, to)
	return err
}

// Broadcast sends a packet to every IPv4 broadcast address of this host, and to the IPv6 all-nodes multicast
// group of each link. A daemon that is bound to a single IP address does not receive broadcasts. That is
// acceptable, because its address is then configured explicitly and does not change automatically.
func (n *portNetwork) Broadcast(packet []byte) {
	links, err := n.host.Interfaces()
	if err != nil {
		return
	}
	for _, link := range links {
		if link.Flags&net.FlagUp == 0 || link.Flags&(net.FlagBroadcast|net.FlagMulticast) == 0 {
			continue
		}
		addrs, err := link.Addrs()
		if err != nil {
			continue
		}
		for _, a := range addrs {
			if to, ok := broadcastAddr(a, link.Name); ok {
				_ = n.Write(packet, netip.AddrPortFrom(to, n.number))
			}
		}
	}
}

// broadcastAddr returns the broadcast or multicast address that reaches all hosts in the subnet of the given
// interface address.
func broadcastAddr(a net.Addr, link string) (netip.Addr, bool) {
	ipnet, ok := a.(*net.IPNet)
	if !ok {
		return netip.Addr{}, false
	}
	ip, ok := netip.AddrFromSlice(ipnet.IP)
	ip = ip.Unmap()
	ones, bits := ipnet.Mask.Size()
	switch {
	case !ok || ip.IsLoopback() || bits-ones < 2:
		return netip.Addr{}, false
	case ip.Is6():
		return netip.IPv6LinkLocalAllNodes().WithZone(link), ip.IsLinkLocalUnicast()
	}
	all := ip.As4()
	for i := range all {
		all[i] |= ^ipnet.Mask[len(ipnet.Mask)-4+i]
	}
	return netip.AddrFrom4(all), true
}

func (n *portNetwork) Accept() (net.Conn, error) { return n.listener.Accept() }

func (n *portNetwork) Dial(ctx context.Context, addr netip.AddrPort, nodeID string) (net.Conn, error) {
	return n.port.Dial(ctx, addr.String(), cluster.ProtocolGossip, ca.Peer{NodeID: nodeID})
}

// ProbeTCP opens a TCP connection. Both an accepted and a refused connection prove that the host's kernel is
// alive. The kernel accepts the connection for a daemon that is paused or starved of CPU, and refuses it if
// no daemon is running. Unlike ICMP errors for UDP, these answers are not rate-limited.
func (n *portNetwork) ProbeTCP(ctx context.Context, addr netip.AddrPort) bool {
	conn, err := n.host.Dial(ctx, "tcp", addr.String())
	if err == nil {
		hostnet.Reset(conn)
		return true
	}
	return errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, syscall.ECONNRESET)
}

func (n *portNetwork) Close() error {
	n.once.Do(func() {
		_ = n.listener.Close()
		_ = n.udp.Close()
	})
	return nil
}
