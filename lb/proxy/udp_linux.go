package proxy

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/lb"
)

const (
	// flowIdle is how long a UDP client may be idle before the proxy forgets which task serves it.
	// unansweredIdle applies instead if the task never replied. The kernel's connection tracking uses the
	// same timeouts.
	flowIdle       = 2 * time.Minute
	unansweredIdle = 30 * time.Second
	// maxFlows limits the number of clients of one UDP port. Each client needs a socket, and client addresses
	// can be spoofed.
	maxFlows = 4096
)

// udpPort is one listening UDP port of the userspace proxy.
type udpPort struct {
	backends
	plane   *Plane
	traffic *traffic
	conn    *net.UDPConn

	closed chan struct{}

	mu      sync.Mutex
	flows   map[flowKey]*flow
	full    bool // true once the warning about too many clients has been logged
	waiting []datagram
}

// flowKey identifies a UDP flow by the client's address and the host IP address that the client sent to. The
// client expects the reply from that host address.
type flowKey struct {
	client netip.AddrPort
	asked  netip.Addr
}

// flow is the UDP traffic between one client and the task that serves it.
type flow struct {
	key  flowKey
	task netip.Addr
	conn *net.UDPConn
	last atomic.Int64 // the time of the flow's last datagram, in Unix nanoseconds
	// answered is set once the task has replied. Only the answer method uses this field.
	answered bool
}

func (p *Plane) openUDP(k key, port lb.Port, from netip.Addr, count *traffic) (server, error) {
	c, err := net.ListenUDP(k.network(), net.UDPAddrFromAddrPort(netip.AddrPortFrom(k.at, k.port)))
	if err != nil {
		return nil, err
	}
	if err := enablePacketInfo(c, k.at.Is6()); err != nil {
		return nil, errors.Join(err, c.Close())
	}
	s := &udpPort{plane: p, traffic: count, conn: c, flows: map[flowKey]*flow{}, closed: make(chan struct{})}
	s.backends.set(port, from)
	p.work.Go(s.receive)
	return s, nil
}

// enablePacketInfo makes the kernel report the destination IP address of each received datagram.
func enablePacketInfo(c *net.UDPConn, ipv6 bool) error {
	raw, err := c.SyscallConn()
	if err != nil {
		return err
	}
	var set error
	if err := raw.Control(func(fd uintptr) {
		if ipv6 {
			set = unix.SetsockoptInt(int(fd), unix.IPPROTO_IPV6, unix.IPV6_RECVPKTINFO, 1)
		} else {
			set = unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_PKTINFO, 1)
		}
	}); err != nil {
		return err
	}
	return set
}

// set replaces the backends. Clients of a removed backend are assigned a new backend with their next datagram.
func (s *udpPort) set(p lb.Port, from netip.Addr) {
	s.backends.set(p, from)
	s.mu.Lock()
	defer s.mu.Unlock()
	for k, f := range s.flows {
		if !slices.Contains(p.Backends, f.task) {
			_ = f.conn.Close()
			delete(s.flows, k)
		}
	}
}

// close closes the UDP port and all its flows, because replies cannot be sent without the port.
func (s *udpPort) close() {
	close(s.closed)
	_ = s.conn.Close()
	s.cut()
}

func (s *udpPort) cut() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for k, f := range s.flows {
		_ = f.conn.Close()
		delete(s.flows, k)
	}
}

func (s *udpPort) receive() {
	buf, oob := make([]byte, bufferSize), make([]byte, 128)
	for {
		n, oobn, _, from, err := s.conn.ReadMsgUDPAddrPort(buf, oob)
		if err != nil {
			if isClosed(err) {
				s.cut()
				return
			}
			continue // The error only means that an earlier reply could not be delivered.
		}
		k := flowKey{client: netip.AddrPortFrom(from.Addr().Unmap(), from.Port()), asked: datagramDestination(oob[:oobn])}
		s.forward(datagram{k, buf[:n]})
	}
}

// forward sends a UDP datagram to the task that serves its client.
func (s *udpPort) forward(d datagram) {
	f, err := s.flow(d.from)
	switch {
	case errors.Is(err, errAsleep):
		s.wait(datagram{d.from, slices.Clone(d.data)})
		return
	case err != nil:
		s.plane.log.Debug("dropped a UDP datagram to a published port", zap.Stringer("client", d.from.client), zap.Error(err))
		s.traffic.refused.Add(1)
		return
	}
	f.last.Store(time.Now().UnixNano())
	s.traffic.received.Add(uint64(len(d.data)))
	_, _ = f.conn.Write(d.data) // The error is ignored, because UDP datagrams may be lost anyway.
}

// flow returns the UDP flow of a client, and creates the flow if it does not exist.
func (s *udpPort) flow(k flowKey) (*flow, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if f := s.flows[k]; f != nil {
		return f, nil
	}
	if n := len(s.flows); n >= maxFlows {
		if !s.full {
			s.full = true
			s.plane.log.Warn(
				"a UDP port has too many clients; new clients are dropped until existing clients become idle",
				zap.Stringer("address", s.conn.LocalAddr()),
				zap.Int("clients", n),
			)
		}
		return nil, errors.New("too many clients")
	}
	s.full = false
	// Dialing UDP sends no packet, so it does not block the set method. The lock is held so that set cannot
	// miss a flow to a removed task.
	c, task, err := s.dial("udp", k.client.Addr(), nil)
	if err != nil {
		return nil, err
	}
	f := &flow{key: k, task: task, conn: c.(*net.UDPConn)}
	f.last.Store(time.Now().UnixNano())
	s.flows[k] = f
	s.traffic.opened.Add(1)
	s.plane.work.Go(func() { s.answer(f) })
	return f, nil
}

// answer forwards a task's UDP replies to the client until the flow has been idle for too long.
func (s *udpPort) answer(f *flow) {
	defer s.forget(f)
	raw, err := f.conn.SyscallConn()
	if err != nil {
		return
	}
	oob := answerFrom(f.key.asked)
	for {
		idle := unansweredIdle
		if f.answered {
			idle = flowIdle
		}
		_ = f.conn.SetReadDeadline(time.Now().Add(idle))
		err := s.plane.receive(raw, func(datagram []byte) error {
			f.answered = true
			f.last.Store(time.Now().UnixNano())
			s.traffic.sent.Add(uint64(len(datagram)))
			// The error is ignored, because UDP datagrams may be lost anyway.
			_, _, _ = s.conn.WriteMsgUDPAddrPort(datagram, oob, f.key.client)
			return nil
		})
		if err != nil {
			if errors.Is(err, os.ErrDeadlineExceeded) && time.Since(time.Unix(0, f.last.Load())) < idle {
				continue
			}
			return // This also happens if the task's port is closed. The client's next datagram starts a new flow.
		}
	}
}

func (s *udpPort) forget(f *flow) {
	_ = f.conn.Close()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.flows[f.key] == f {
		delete(s.flows, f.key)
	}
}

func isClosed(err error) bool { return errors.Is(err, net.ErrClosed) }
