package underlay

import (
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"
	"golang.zx2c4.com/wireguard/conn"

	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/network/underlay/paths"
	"github.com/shoal-cluster/shoal/network/wireguard"
)

// bind implements the socket interface of wireguard-go. From WireGuard's point of view, each peer's endpoint
// is always its address inside the WireGuard network. The path table maps that address to an actual path.
type bind struct {
	conn.Bind // the UDP socket
	table     *paths.Table
	pool      atomic.Pointer[netip.Prefix]
	streamed  chan streamedPacket
	closed    atomic.Pointer[chan struct{}] // closed by Close; nil while the socket is not open
}

// socket implements paths.Network.
type socket struct {
	udp  conn.Bind
	wake notify.Chan
}

func newBind(wake notify.Chan) *bind {
	udp := wireguard.NewBind()
	b := &bind{Bind: udp, table: paths.New(socket{udp, wake}), streamed: make(chan streamedPacket, streamQueue)}
	b.pool.Store(&netip.Prefix{})
	return b
}

func (s socket) Wake() { s.wake.Notify() }

func (socket) Endpoint(a netip.AddrPort) paths.Endpoint { return &conn.StdNetEndpoint{AddrPort: a} }

func (s socket) Send(packets [][]byte, to paths.Endpoint) error {
	if stream, ok := to.(*stream); ok {
		stream.send(packets)
		return nil
	}
	for batch := range slices.Chunk(packets, s.udp.BatchSize()) {
		err := s.udp.Send(batch, to.(conn.Endpoint))
		// With UDP segmentation offload, the kernel reports an oversized packet with either error.
		if errors.Is(err, unix.EMSGSIZE) || errors.Is(err, unix.EINVAL) {
			return paths.ErrTooLarge
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (b *bind) Open(port uint16) ([]conn.ReceiveFunc, uint16, error) {
	udp, port, err := b.Bind.Open(port)
	if err != nil {
		return nil, 0, err
	}
	closed := make(chan struct{})
	b.closed.Store(&closed)
	all := []conn.ReceiveFunc{b.receiveStreams(closed)}
	for _, receive := range udp {
		all = append(all, b.receiveUDP(receive))
	}
	return all, port, nil
}

func (b *bind) Close() error {
	if closed := b.closed.Swap(nil); closed != nil {
		close(*closed)
	}
	return b.Bind.Close()
}

func (b *bind) Send(packets [][]byte, to conn.Endpoint) error {
	if peer := to.DstIP(); b.pool.Load().Contains(peer) {
		b.table.Send(time.Now(), peer, packets)
		return nil
	}
	// This is a cookie reply, which WireGuard sends in response to a handshake when it is under load.
	return b.Bind.Send(packets, to)
}

// fromInside makes a relayed handshake appear to come from its sender's address inside the WireGuard network
// instead of from the relay. Under load, WireGuard rate-limits handshakes per address and replies with a
// cookie, which must reach the sender and not stop at the relay.
func fromInside(from []conn.Endpoint) func(i int, sender netip.Addr) {
	return func(i int, sender netip.Addr) {
		from[i] = &conn.StdNetEndpoint{AddrPort: netip.AddrPortFrom(sender, 1)}
	}
}

func (b *bind) receiveUDP(receive conn.ReceiveFunc) conn.ReceiveFunc {
	return func(buffers [][]byte, sizes []int, from []conn.Endpoint) (int, error) {
		n, err := receive(buffers, sizes, from)
		if _, ofSocket := errors.AsType[net.Error](err); ofSocket {
			return 0, err
		} else if err != nil {
			// Ignore errors that are caused by individual packets, which any container could send. WireGuard
			// would pause on each error and eventually stop receiving.
			return 0, nil
		}
		pool := b.pool.Load()
		for i := range n {
			// Drop UDP packets with a source address inside the WireGuard network, because they would be
			// mistaken for packets from a stream.
			if sizes[i] > 0 && pool.Contains(from[i].DstIP()) {
				sizes[i] = 0
			}
		}
		b.table.Receive(time.Now(), buffers, sizes[:n], func(i int) paths.Endpoint { return from[i].(paths.Endpoint) }, fromInside(from))
		return n, nil
	}
}

func (b *bind) receiveStreams(closed <-chan struct{}) conn.ReceiveFunc {
	return func(buffers [][]byte, sizes []int, from []conn.Endpoint) (n int, _ error) {
		for ; n == 0 || n < len(buffers) && len(b.streamed) > 0; n++ {
			select {
			case p := <-b.streamed:
				sizes[n], from[n] = copy(buffers[n], p.data), p.from
			case <-closed:
				return 0, net.ErrClosed
			}
		}
		b.table.Receive(time.Now(), buffers, sizes[:n], func(i int) paths.Endpoint { return from[i].(*stream) }, fromInside(from))
		return n, nil
	}
}
