package dns

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"syscall"
	"time"

	"github.com/miekg/dns"
	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/network/netkit"
)

const (
	port = netkit.NamesPort
	// maxAtOnce limits the number of concurrent forwarded queries and, separately, the number of TCP
	// connections from containers. maxPerContainer is the corresponding limit for one container.
	maxAtOnce       = 512
	maxPerContainer = 64
	// retryEvery is the interval between attempts to listen on the DNS port while another process is using it.
	retryEvery = 2 * time.Second
	idle       = 8 * time.Second
)

// serve answers DNS queries on the containers' gateway address until ctx is canceled. A port that is in use
// must not make the node fail, so serve logs the error and retries.
func (s *Server) serve(ctx context.Context) error {
	for {
		err := s.serveOnce(ctx)
		if ctx.Err() != nil {
			return nil
		}
		text := fmt.Sprintf("%v%s", err, owner(err))
		if old := s.trouble.Swap(&text); old == nil || *old != text {
			s.log.Error("containers cannot resolve DNS names; retrying", zap.String("why", text))
		}
		if !notify.Sleep(ctx, retryEvery) {
			return nil
		}
	}
}

// owner returns a message suffix that names the process that is using the DNS port. It returns "" unless err
// is "address already in use".
func owner(err error) string {
	if !errors.Is(err, unix.EADDRINUSE) {
		return ""
	}
	for _, protocol := range []string{"udp", "tcp"} {
		if o, ok, err := netkit.PortOwner(protocol, port); err == nil && ok {
			return fmt.Sprintf(": %s is listening on port %d/%s on all IP addresses of this host; "+
				"configure it to listen only on its own IP address", o, port, protocol)
		}
	}
	return ""
}

// serveOnce opens the UDP and TCP sockets and serves DNS queries on them. The gateway address may not exist
// yet, and may be removed and added again while the server runs.
func (s *Server) serveOnce(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	at := netip.AddrPortFrom(netkit.Gateway, port).String()
	conf := net.ListenConfig{Control: freebind}
	packets, err := conf.ListenPacket(ctx, "udp4", at)
	if err != nil {
		return err
	}
	conns, err := conf.Listen(ctx, "tcp4", at)
	if err != nil {
		return errors.Join(err, packets.Close())
	}
	servers := []*dns.Server{
		// For UDP, the timeout only wakes the server, by default every two seconds.
		{PacketConn: packets, ReadTimeout: time.Hour, DecorateReader: func(r dns.Reader) dns.Reader { return &reader{r, s} }},
		{Listener: &listener{conns, s}, IdleTimeout: func() time.Duration { return idle }, ReadTimeout: idle},
	}
	var g errgroup.Group
	for _, srv := range servers {
		srv.Handler = s
		g.Go(func() error {
			defer cancel() // If the UDP or the TCP server stops, stop the other server too.
			return srv.ActivateAndServe()
		})
	}
	if s.trouble.Swap(nil) != nil {
		s.log.Info("containers can resolve DNS names again")
	}
	<-ctx.Done()
	for _, srv := range servers {
		_ = srv.Shutdown() // Shutdown fails if a server has not started yet, so the sockets are also closed below.
	}
	_, _ = packets.Close(), conns.Close()
	if err := g.Wait(); !errors.Is(err, net.ErrClosed) {
		return err
	}
	return nil
}

// freebind lets a socket bind to an address that does not exist yet.
func freebind(_, _ string, c syscall.RawConn) (err error) {
	cerr := c.Control(func(fd uintptr) {
		err = unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_FREEBIND, 1)
	})
	return errors.Join(cerr, err)
}

// reader accepts UDP datagrams only from containers. Other senders get no reply, not even an error, because
// their source address may be forged.
type reader struct {
	dns.Reader
	s *Server
}

// ReadUDP implements dns.Reader.
func (r *reader) ReadUDP(conn *net.UDPConn, timeout time.Duration) ([]byte, *dns.SessionUDP, error) {
	for {
		b, from, err := r.Reader.ReadUDP(conn, timeout)
		if err != nil {
			return nil, nil, err
		}
		if _, ok := r.s.clientAt(from.RemoteAddr()); ok {
			return b, from, nil
		}
	}
}

// listener accepts TCP connections only from containers and limits the number of connections.
type listener struct {
	net.Listener
	s *Server
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		from := addrOf(c.RemoteAddr())
		if _, ok := l.s.clientAt(c.RemoteAddr()); ok && l.s.conns.enter(from) {
			return &conn{Conn: c, leave: sync.OnceFunc(func() { l.s.conns.leave(from) })}, nil
		}
		_ = c.Close()
	}
}

// conn is a TCP connection from a container. It counts toward the connection limit until it is closed.
type conn struct {
	net.Conn
	leave func()
}

// Close implements net.Conn.
func (c *conn) Close() error {
	c.leave()
	return c.Conn.Close()
}

// clientAt returns the container that has the given source IP address.
func (s *Server) clientAt(from net.Addr) (Client, bool) {
	z := s.zone.Load()
	if z == nil {
		return Client{}, false
	}
	a, ok := z.Askers[addrOf(from)]
	return a, ok
}

func addrOf(from net.Addr) netip.Addr {
	p, err := netip.ParseAddrPort(from.String())
	if err != nil {
		return netip.Addr{}
	}
	return p.Addr().Unmap()
}

// ServeDNS implements dns.Handler.
func (s *Server) ServeDNS(w dns.ResponseWriter, query *dns.Msg) {
	asker, ok := s.clientAt(w.RemoteAddr())
	if !ok {
		_ = w.Close()
		return
	}
	network := w.RemoteAddr().Network()
	reply := s.zone.Load().answer(asker, query)
	if reply == nil {
		reply = s.forward(asker, addrOf(w.RemoteAddr()), network, query)
	}
	if network == "udp" {
		size := dns.MinMsgSize
		if opt := query.IsEdns0(); opt != nil {
			size = max(size, int(opt.UDPSize()))
		}
		reply.Truncate(size)
	}
	_ = w.WriteMsg(reply) // Ignore the error: the client may have disconnected.
}

// forward sends a query to the host's name servers. If that fails, it returns a SERVFAIL reply, because the
// container engine waits for a reply and does not answer the container without one.
func (s *Server) forward(a Client, from netip.Addr, network string, query *dns.Msg) *dns.Msg {
	failure := new(dns.Msg).SetRcode(query, dns.RcodeServerFailure)
	failure.RecursionAvailable = true
	if a.OwnServers {
		return failure // The container has its own DNS servers, which the engine queries next.
	}
	if !s.forwards.enter(from) {
		return failure
	}
	defer s.forwards.leave(from)
	reply, err := s.upstream.ask(s.ctx, network, query)
	if err != nil {
		s.log.Debug("none of the host's name servers responded", zap.String("name", query.Question[0].Name), zap.Error(err))
		return failure
	}
	reply.Id, reply.Compress = query.Id, true
	return reply
}

// queryLimiter limits the number of DNS queries or connections in progress, in total and per container.
type queryLimiter struct {
	mu  sync.Mutex
	all int
	by  map[netip.Addr]int
}

func (t *queryLimiter) enter(a netip.Addr) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.all >= maxAtOnce || t.by[a] >= maxPerContainer {
		return false
	}
	if t.by == nil {
		t.by = map[netip.Addr]int{}
	}
	t.all++
	t.by[a]++
	return true
}

func (t *queryLimiter) leave(a netip.Addr) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.all--
	if t.by[a]--; t.by[a] == 0 {
		delete(t.by, a)
	}
}

func (t *queryLimiter) count() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.all
}

// Problem returns the reason why containers cannot send DNS queries, or "" if the server is working.
func (s *Server) Problem() string {
	if t := s.trouble.Load(); t != nil {
		return *t
	}
	return ""
}
