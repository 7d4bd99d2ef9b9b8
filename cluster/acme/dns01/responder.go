package dns01

import (
	"context"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/miekg/dns"

	"github.com/shoal-cluster/shoal/cluster/lib/connlimit"
	"github.com/shoal-cluster/shoal/cluster/lib/hostnet"
)

// These limits apply to the TCP clients of a Responder.
const (
	maxConnections      = 128
	maxConnectionsPerIP = 16
	connectionLifetime  = 10 * time.Second
)

// Responder is a node's DNS server for delegated challenges. It has sockets only while it has records.
//
// It listens on each IP address separately, and not on loopback or link-local addresses. That leaves port 53 to
// systemd-resolved and to the DNS server for containers, and each response comes from the address that was asked.
type Responder struct {
	Network hostnet.Network

	records atomic.Pointer[[]Record] // read without mu, so that closing can wait for the readers

	mu          sync.Mutex
	sockets     []io.Closer
	connections *connlimit.Limiter
	obstacles   []string
	serving     sync.WaitGroup
}

// Serve answers queries for a record until stop is called. The obstacles say which sockets could not be opened.
func (r *Responder) Serve(ctx context.Context, record Record) (stop func(), obstacles []string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	records := []Record{record}
	if others := r.records.Load(); others != nil {
		records = append(records, *others...)
	}
	r.records.Store(&records)
	if len(records) == 1 {
		r.open(ctx)
	}
	return sync.OnceFunc(func() { r.remove(record) }), r.obstacles
}

func (r *Responder) remove(record Record) {
	r.mu.Lock()
	defer r.mu.Unlock()
	records := slices.Clone(*r.records.Load())
	// Remove only one match: a new leader may serve the same record before the former leader's call has ended.
	i := slices.IndexFunc(records, func(other Record) bool { return other.Name == record.Name && other.Value == record.Value })
	records = slices.Delete(records, i, i+1)
	r.records.Store(&records)
	if len(records) > 0 {
		return
	}
	for _, socket := range r.sockets {
		_ = socket.Close()
	}
	r.connections.Close()
	r.serving.Wait()
	r.sockets, r.obstacles = nil, nil
}

func (r *Responder) open(ctx context.Context) {
	network := hostnet.Or(r.Network)
	r.connections = connlimit.New(maxConnections, maxConnectionsPerIP)
	ips, err := externalIPs(network)
	if err != nil {
		r.obstacles = append(r.obstacles, err.Error())
	}
	for _, ip := range ips {
		if err := r.listen(ctx, network, withPort(ip)); err != nil {
			r.obstacles = append(r.obstacles, err.Error())
		}
	}
}

func (r *Responder) listen(ctx context.Context, network hostnet.Network, address string) error {
	packets, err := network.ListenPacket(ctx, "udp", address)
	if err != nil {
		return err
	}
	r.sockets = append(r.sockets, packets)
	r.serving.Go(func() { r.serveUDP(packets) })
	listener, err := network.Listen(ctx, "tcp", address)
	if err != nil {
		return err
	}
	listener = connlimit.Listener(listener, r.connections)
	r.sockets = append(r.sockets, listener)
	r.serving.Go(func() { r.serveTCP(listener) })
	return nil
}

// externalIPs returns the host's IP addresses that other machines can send to, including floating IPs.
func externalIPs(network hostnet.Network) (ips []string, err error) {
	interfaces, err := network.Interfaces()
	for _, link := range interfaces {
		addresses, _ := link.Addrs() // The interface of a container may have been removed meanwhile.
		for _, address := range addresses {
			if subnet, ok := address.(*net.IPNet); ok && subnet.IP.IsGlobalUnicast() {
				ips = append(ips, subnet.IP.String())
			}
		}
	}
	slices.Sort(ips)
	return slices.Compact(ips), err
}

func (r *Responder) serveUDP(conn hostnet.PacketConn) {
	buffer := make([]byte, maxDatagram)
	for {
		n, client, err := conn.ReadFromUDPAddrPort(buffer)
		if err != nil {
			return
		}
		if response := r.respond(buffer[:n], dns.MinMsgSize); response != nil {
			_, _ = conn.WriteToUDPAddrPort(response, client) // The client repeats its query.
		}
	}
}

func (r *Responder) serveTCP(listener net.Listener) {
	for {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		r.serving.Go(func() { r.serveConnection(&dns.Conn{Conn: conn}) })
	}
}

func (r *Responder) serveConnection(conn *dns.Conn) {
	defer conn.Close()
	_ = conn.SetDeadline(time.Now().Add(connectionLifetime)) // This call fails only if the connection is closed.
	for {
		query, err := conn.ReadMsgHeader(nil)
		if err != nil {
			return
		}
		response := r.respond(query, dns.MaxMsgSize)
		if response == nil {
			return
		}
		if _, err := conn.Write(response); err != nil {
			return
		}
	}
}

// respond returns the encoded response to an encoded query, or nil.
func (r *Responder) respond(packet []byte, maxSize int) []byte {
	var query dns.Msg
	if query.Unpack(packet) != nil {
		return nil
	}
	response := answer(&query, *r.records.Load())
	if response == nil {
		return nil
	}
	response.Truncate(maxSize)
	encoded, err := response.Pack()
	if err != nil {
		return nil
	}
	return encoded
}
