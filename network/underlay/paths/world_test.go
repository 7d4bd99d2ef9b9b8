package paths

import (
	"bytes"
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// world simulates nodes, their NAT gateways and the links between them, in steps of one millisecond.
type world struct {
	t      testing.TB
	now    time.Time
	random *rand.Rand
	delay  time.Duration // one-way network delay
	loss   float64
	nodes  []*node
	flying []flight
	public byte // number of public IP addresses allocated so far

	extraDelayV6 time.Duration // how much longer IPv6 packets take, one way
}

type flight struct {
	at       time.Time
	from, to netip.AddrPort
	site     *site // the site of a private destination IP address; nil for packets on the public network
	stream   *node // the receiving node, if the packet is sent over a stream connection
	data     []byte
}

type natKind string

const (
	noNAT          natKind = "none"
	fullCone       natKind = "full cone"
	restricted     natKind = "restricted"
	portRestricted natKind = "port restricted"
	symmetric      natKind = "symmetric"
)

// site is a private network behind NAT. Its NAT mappings expire 30 seconds after the last outgoing packet.
type site struct {
	kind     natKind
	public   netip.Addr
	mappings []*mapping
}

type mapping struct {
	// the field named "only" is the one destination that the mapping is valid for, if the NAT is symmetric
	inside, only netip.AddrPort
	port         uint16
	sent         map[netip.AddrPort]time.Time
}

func (s *site) out(now time.Time, from, to netip.AddrPort) netip.AddrPort {
	i := slices.IndexFunc(s.mappings, func(m *mapping) bool { return m.inside == from && (s.kind != symmetric || m.only == to) })
	if i < 0 {
		i = len(s.mappings)
		s.mappings = append(s.mappings, &mapping{from, to, uint16(40000 + i), map[netip.AddrPort]time.Time{}})
	}
	s.mappings[i].sent[to] = now
	return netip.AddrPortFrom(s.public, s.mappings[i].port)
}

func (s *site) in(now time.Time, from netip.AddrPort, port uint16) (netip.AddrPort, bool) {
	for _, m := range s.mappings {
		for to, at := range m.sent {
			if m.port == port && now.Sub(at) < 30*time.Second && (s.kind == fullCone || to == from || s.kind == restricted && to.Addr() == from.Addr()) {
				return m.inside, true
			}
		}
	}
	return netip.AddrPort{}, false
}

type endpoint struct{ netip.AddrPort }

func (e endpoint) DstIP() netip.Addr { return e.Addr() }

// node is a simulated node that implements Network.
type node struct {
	*Table
	w           *world
	addr        netip.Addr
	private     Key
	next        []Key // additional public keys that are announced to other nodes
	local       netip.AddrPort
	localV6     netip.AddrPort // a second, public address; only for nodes without a site
	site        *site
	relay       bool
	metered     bool
	dead, noUDP bool
	mtu         int // maximum size of a UDP payload; zero means no limit
	due         time.Time
	actions     []Action
	got         [][]byte
	relayed     []netip.Addr // IP addresses of the nodes that sent relayed handshakes
	bytes       int          // total bytes sent and received, including UDP and IPv4 headers
}

func newWorld(t testing.TB) *world {
	return &world{t: t, now: time.Unix(1e9, 0), random: rand.New(rand.NewPCG(1, 2)), delay: 25 * time.Millisecond}
}

func (w *world) nextPublic() netip.Addr {
	w.public++
	return netip.AddrFrom4([4]byte{203, 0, 113, w.public})
}

func (w *world) site(kind natKind) *site {
	if kind == noNAT {
		return nil
	}
	return &site{kind: kind, public: w.nextPublic()}
}

func newKey(t testing.TB) Key {
	k, err := wgtypes.GeneratePrivateKey()
	if err != nil {
		t.Fatal(err)
	}
	return k
}

// add adds a node to a site. The first node of every site gets the same private IP address.
func (w *world) add(s *site) *node {
	n := &node{w: w, site: s, private: newKey(w.t), addr: netip.AddrFrom4([4]byte{198, 19, 0, byte(len(w.nodes) + 1)})}
	ip := netip.AddrFrom4([4]byte{192, 168, 1, 11})
	for _, other := range w.nodes {
		if other.site == s {
			ip = ip.Next()
		}
	}
	if s == nil {
		ip = w.nextPublic()
	}
	n.local, n.Table, w.nodes = netip.AddrPortFrom(ip, 2378), New(n), append(w.nodes, n)
	return n
}

func (w *world) addRelay() *node {
	n := w.add(nil)
	n.relay = true
	return n
}

// configure gives the list of peers to the given nodes, or to all nodes if none are given.
func (w *world) configure(only ...*node) {
	var peers []Peer
	for _, n := range w.nodes {
		peers = append(peers, Peer{Addr: n.addr, Keys: append([]Key{n.private.PublicKey()}, n.next...), Endpoints: n.addresses(), Relay: n.relay, Metered: n.metered})
	}
	if only == nil {
		only = w.nodes
	}
	for _, n := range only {
		n.Set(w.now, Config{Private: n.private, Addr: netip.PrefixFrom(n.addr, 17), Metered: n.metered, Peers: peers})
		n.SetLocal(w.now, n.addresses())
	}
}

func (n *node) addresses() []netip.AddrPort {
	if n.localV6.IsValid() {
		return []netip.AddrPort{n.local, n.localV6}
	}
	return []netip.AddrPort{n.local}
}

func (n *node) Wake()                              { n.due = time.Time{} }
func (n *node) Endpoint(a netip.AddrPort) Endpoint { return endpoint{a} }

func (n *node) Send(packets [][]byte, to Endpoint) error {
	w := n.w
	for _, p := range packets {
		f := flight{at: w.now.Add(w.delay), from: n.local, to: addrOf(to), data: bytes.Clone(p)}
		n.bytes += len(p) + 28
		switch i := slices.IndexFunc(w.nodes, func(o *node) bool { return o.addr == f.to.Addr() }); {
		case i >= 0:
			f.stream, f.from = w.nodes[i], netip.AddrPortFrom(n.addr, f.to.Port())
		case f.to.Addr().Is6():
			f.from, f.at = n.localV6, f.at.Add(w.extraDelayV6)
		case f.to.Addr().IsPrivate():
			f.site, f.at = n.site, w.now
		case n.noUDP || n.mtu > 0 && len(p) > n.mtu || w.random.Float64() < w.loss:
			continue
		case n.site != nil:
			f.from = n.site.out(w.now, f.from, f.to)
		}
		w.flying = append(w.flying, f)
	}
	return nil
}

func (w *world) land(f flight) {
	for _, n := range w.nodes {
		to, reached := f.to, n.site == f.site
		if f.site == nil && n.site != nil && n.site.public == to.Addr() && f.from.Addr() != to.Addr() {
			to, reached = n.site.in(w.now, f.from, to.Port())
		}
		if udp := reached && slices.Contains(n.addresses(), to) && !n.noUDP && (n.mtu == 0 || len(f.data) <= n.mtu); !n.dead && (udp || f.stream == n) {
			n.receive(f.data, f.from)
		}
	}
}

func (n *node) receive(data []byte, from netip.AddrPort) {
	n.bytes += len(data) + 28
	buffer, sizes := make([]byte, max(len(data), MaxPacket)), []int{len(data)}
	copy(buffer, data)
	n.Receive(n.w.now, [][]byte{buffer}, sizes, func(int) Endpoint { return endpoint{from} }, func(_ int, sender netip.Addr) {
		n.relayed = append(n.relayed, sender)
	})
	if sizes[0] > 0 {
		n.got = append(n.got, buffer[:sizes[0]])
	}
}

// run advances the simulated time by d, and calls the given functions every 20 ms.
func (w *world) run(d time.Duration, each ...func()) {
	for end := w.now.Add(d); w.now.Before(end); w.now = w.now.Add(time.Millisecond) {
		flying := w.flying
		w.flying = nil
		for _, f := range flying {
			if f.at.After(w.now) {
				w.flying = append(w.flying, f)
			} else {
				w.land(f)
			}
		}
		for _, n := range w.nodes {
			if !n.dead && !w.now.Before(n.due) {
				actions, pause := n.Tick(w.now)
				n.actions, n.due = append(n.actions, actions...), w.now.Add(pause)
			}
		}
		for _, f := range each {
			if w.now.UnixMilli()%20 == 0 {
				f()
			}
		}
	}
}

func data(size int) []byte {
	p := make([]byte, size)
	for i := range p {
		p[i] = byte(i * 7)
	}
	copy(p, []byte{typeData, 0, 0, 0})
	return p
}

func (n *node) send(to *node, packet []byte) { n.Table.Send(n.w.now, to.addr, [][]byte{packet}) }

// talk returns a function that makes node a send a packet to node b, and makes node b reply if it has
// received any packets.
func talk(a, b *node) func() {
	return func() {
		if a.send(b, data(100)); len(b.got) > 0 {
			b.got = nil
			b.send(a, data(100))
		}
	}
}

// until makes node a send packets to node b until both nodes use a path of the given kind and node a gets
// replies. It returns the simulated time that this took.
func (w *world) until(a, b *node, kind api.PathKind, limit time.Duration) time.Duration {
	w.t.Helper()
	start := w.now
	for a.got = nil; len(a.got) == 0 || a.path(b).Kind != kind || b.path(a).Kind != kind; w.run(20*time.Millisecond, talk(a, b)) {
		if w.now.Sub(start) > limit {
			w.t.Fatalf("after %s, the paths are %+v and %+v, and %d answers came; want %s", limit, a.path(b), b.path(a), len(a.got), kind)
		}
	}
	return w.now.Sub(start)
}

func (n *node) path(to *node) api.Path {
	all := n.Status(n.w.now).Paths
	return all[slices.IndexFunc(all, func(p api.Path) bool { return p.To == to.addr })]
}

// connect opens a stream connection between two nodes, and returns a function that closes the connection.
func (w *world) connect(a, b *node) (end func()) {
	toB, toA := endpoint{netip.AddrPortFrom(b.addr, 1)}, endpoint{netip.AddrPortFrom(a.addr, 1)}
	a.AddStream(w.now, toB)
	b.AddStream(w.now, toA)
	return func() {
		a.RemoveStream(w.now, toB)
		b.RemoveStream(w.now, toA)
	}
}
