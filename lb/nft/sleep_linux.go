package nft

import (
	"cmp"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/lb"
	"github.com/shoal-cluster/shoal/network/netkit"
)

// An unused service may be scaled to zero tasks. The kernel then holds the first packet of a new connection
// to the service, and a task is requested. When the task is ready, the packet continues as if it had just
// arrived. Clients notice only the delay, and the task sees their IP address. A port whose only task restarts
// (lb.Port.Held) is treated in the same way, except that no task is requested.
//
// These rules are in a separate nftables table that exists only while connections may have to wait, because
// they see every packet, while the routing mesh's rules see only the first packet of each connection.

// sleepTable is the name of the nftables table that holds packets for services that are scaled to zero. There
// is one such table for each IP version.
const sleepTable = "shoal_sleep"

const (
	setSleepingPorts   = "ports" // keyed by protocol and port
	setSleepingPortsAt = "ports_at"
	setSleepingVIPs    = "vips"
)

const (
	// askEvery is how often the request for a task is repeated while a client waits, because the leader may
	// have changed.
	askEvery = time.Second
	// holdFor limits how long a packet is held. TCP clients keep retransmitting their SYN for about two minutes.
	holdFor = 30 * time.Second
	// maxHeld limits how many packets are held for one port or virtual IP. A flood of packets to a service
	// that cannot start then leaves room in the queue for other services.
	maxHeld = 2000
	// removeAfter is how long the nftables table is kept after no service is scaled to zero any more. When
	// the last chain of a table is removed, the kernel drops all held packets, including those of the other
	// IP version, which are released a moment later.
	removeAfter = time.Second
)

// prioHold makes packets be held before connection tracking, so that a held packet creates no conntrack entry.
var prioHold = *nftables.ChainPriorityRef(-310)

// destination identifies where a packet is going: a virtual IP, or a published port that may be restricted to
// one host IP address.
type destination struct {
	addr  netip.Addr
	proto byte
	port  uint16
}

// sleepers holds packets for services that are scaled to zero until the services have a task.
type sleepers struct {
	log    *zap.Logger
	family netkit.Family
	table  *netkit.Table
	hold   []expr.Any // nil if the kernel cannot hold packets
	ask    func(service string)

	change  sync.Mutex  // held while the nftables table is being changed
	removal *time.Timer // the timer that removes the nftables table; nil unless a removal is scheduled

	mu      sync.Mutex
	asleep  map[destination]*lb.Sleeper
	subnets []netip.Prefix      // the subnets of all networks
	queue   *netkit.PacketQueue // nil until a service is first scaled to zero
	held    map[uint32]heldPacket
	count   map[destination]int // the number of held packets for each destination
	timer   *time.Timer         // runs while packets are held
}

type heldPacket struct {
	to destination
	at time.Time
}

func newSleepers(c Config) *sleepers {
	s := &sleepers{
		log: c.Log, family: c.Family, table: netkit.NewTable(c.Family, sleepTable, c.Log), ask: c.Ask,
		asleep: map[destination]*lb.Sleeper{}, held: map[uint32]heldPacket{}, count: map[destination]int{},
	}
	if c.Hold != nil {
		s.hold = c.Hold(c.Family)
	}
	return s
}

// restarting stands for the service of a port that holds all clients, and needs no request for a task.
var restarting = &lb.Sleeper{}

// sleeping returns the destinations in a load balancer table that have no backends and whose clients wait for a task.
func sleeping(t lb.Table) map[destination]*lb.Sleeper {
	out := map[destination]*lb.Sleeper{}
	for _, p := range t.Ports {
		if proto, ok := protocols[p.Protocol]; ok && len(p.Backends) == 0 && (p.Sleeper != nil || p.Held) {
			out[destination{p.HostIP, proto, p.Published}] = cmp.Or(p.Sleeper, restarting)
		}
	}
	for _, v := range t.VIPs {
		if len(v.Backends) == 0 && v.Sleeper != nil {
			out[destination{addr: v.Addr}] = v.Sleeper
		}
	}
	return out
}

// setSubnets sets the subnets of the cluster's networks. The kernel may count their virtual IPs as local addresses, but
// they must not wait for a published port with the same number.
func (s *sleepers) setSubnets(subnets []netip.Prefix) {
	s.mu.Lock()
	outdated := len(s.asleep) > 0 && !slices.Equal(s.subnets, subnets)
	s.subnets = subnets
	s.mu.Unlock()
	if outdated {
		s.apply()
	}
}

// add starts holding packets for additional destinations. It must be called before those destinations lose
// their last backend.
func (s *sleepers) add(more map[destination]*lb.Sleeper) {
	if len(more) == 0 || s.hold == nil {
		return
	}
	s.mu.Lock()
	maps.Copy(s.asleep, more)
	s.mu.Unlock()
	s.apply()
}

// wake releases the held packets for the given destinations, which now have backends or no longer exist.
func (s *sleepers) wake(now map[destination]*lb.Sleeper) {
	if len(now) == 0 || s.hold == nil {
		return
	}
	s.mu.Lock()
	for to := range now {
		delete(s.asleep, to)
	}
	for id, p := range s.held {
		if s.asleep[p.to] == nil {
			s.queue.Accept(id)
			s.release(id)
		}
	}
	s.mu.Unlock()
	s.apply()
}

// replace makes exactly the given destinations hold packets, and releases the packets of all other destinations.
func (s *sleepers) replace(all map[destination]*lb.Sleeper) {
	s.mu.Lock()
	others := maps.Clone(s.asleep)
	s.mu.Unlock()
	maps.DeleteFunc(others, func(to destination, _ *lb.Sleeper) bool { return all[to] != nil })
	s.wake(others)
	s.apply()
}

// apply updates the kernel's rules to match the current set of services that are scaled to zero. If this
// fails, connections to those services are refused instead of held.
func (s *sleepers) apply() {
	s.change.Lock()
	defer s.change.Unlock()
	s.mu.Lock()
	var err error
	needed := len(s.asleep) > 0
	if s.queue == nil && needed {
		s.queue, err = openQueue(s.family, s.packet)
	}
	rules := s.ruleset()
	s.mu.Unlock()
	if s.removal != nil {
		s.removal.Stop()
		s.removal = nil
	}
	there := needed
	if !needed {
		there, err = s.table.Exists() // The nftables table may be left over from the daemon's previous run.
	}
	if err == nil && there {
		if err = s.table.Set(rules); !needed {
			s.removal = time.AfterFunc(removeAfter, s.remove)
		}
	}
	if err != nil {
		s.log.Error("cannot hold connections to services that restart or are scaled to zero; such connections are refused", zap.Error(err))
	}
}

// remove removes the nftables table that holds packets, unless a service is scaled to zero.
func (s *sleepers) remove() {
	s.change.Lock()
	defer s.change.Unlock()
	s.mu.Lock()
	needed := len(s.asleep) > 0
	s.mu.Unlock()
	if needed || s.removal == nil {
		return
	}
	s.removal = nil
	if err := s.table.Clear(); err != nil {
		s.log.Error("cannot remove the firewall rules that hold connections to services that are scaled to zero", zap.Error(err))
	}
}

// restore reverts changes that other programs made to the nftables table, and retries a setup that failed earlier.
func (s *sleepers) restore() {
	s.mu.Lock()
	failed := s.queue == nil && len(s.asleep) > 0
	s.mu.Unlock()
	if failed {
		s.apply()
		return
	}
	repaired, err := s.table.Verify()
	if err != nil {
		s.log.Error("cannot verify the firewall rules that hold connections to services that are scaled to zero", zap.Error(err))
	} else if repaired {
		s.log.Warn("the firewall table that holds connections to services that are scaled to zero was changed by another program; restored")
	}
}

// openQueue opens the kernel packet queue. It retries if packets arrive while the queue is being configured,
// because the library mistakes them for the kernel's reply.
func openQueue(f netkit.Family, handle func(netkit.Packet)) (q *netkit.PacketQueue, err error) {
	for range 10 {
		if q, err = netkit.OpenPacketQueue(f, handle); err == nil {
			return q, nil
		}
	}
	return nil, err
}

// ruleset returns the nftables table that holds packets for services that are scaled to zero. The caller must
// hold s.mu.
func (s *sleepers) ruleset() *netkit.Ruleset {
	ports, portsAt, vips := netkit.Elements{}, netkit.Elements{}, netkit.Elements{}
	for to := range s.asleep {
		key := netkit.ProtoKey(to.proto) + netkit.PortKey(to.port)
		switch {
		case to.port == 0:
			vips.Add(netkit.Element{Key: netkit.AddrKey(to.addr)})
		case to.addr.IsValid():
			portsAt.Add(netkit.Element{Key: netkit.AddrKey(to.addr) + key})
		default:
			ports.Add(netkit.Element{Key: key})
		}
	}
	first := []netkit.Rule{{Why: "first packets alone are held", Exprs: netkit.Join(netkit.NotOpening(), netkit.Return())}}
	published := slices.Concat(
		[]netkit.Rule{{Why: "virtual addresses serve no published ports", Exprs: netkit.Join(s.family.DestIn(setSubnets), netkit.Return())}},
		[]netkit.Rule{{
			Why:   "published on this address, and without tasks until somebody connects",
			Exprs: netkit.Join(netkit.DestLocal(), portKeyAt(s.family), found(setSleepingPortsAt), s.hold),
		}},
		exceptLocalServices(s.family),
		[]netkit.Rule{{
			Why:   "published, and without tasks until somebody connects",
			Exprs: netkit.Join(netkit.DestLocal(), portKey(), found(setSleepingPorts), s.hold),
		}},
	)
	virtual := netkit.Rule{Why: "the same, by its virtual address", Exprs: netkit.Join(netkit.FromContainer(), s.family.DestIn(setSleepingVIPs), s.hold)}
	return &netkit.Ruleset{
		Table: sleepTable,
		Sets: []netkit.Set{
			{Name: setSleepingPorts, Key: typePort, Elements: ports},
			{Name: setSleepingPortsAt, Key: typePortAt(s.family), Elements: portsAt},
			{Name: setSleepingVIPs, Key: s.family.AddrType(), Elements: vips},
			{Name: setSubnets, Key: s.family.AddrType(), Interval: true, Elements: netkit.Subnets(s.subnets)},
		},
		Chains: []netkit.Chain{
			{
				Name:     "prerouting",
				Type:     nftables.ChainTypeFilter,
				Hook:     nftables.ChainHookPrerouting,
				Priority: prioHold,
				Rules:    slices.Concat(first, []netkit.Rule{virtual}, noLoopback(s.family), published),
			},
			{Name: "output", Type: nftables.ChainTypeFilter, Hook: nftables.ChainHookOutput, Priority: prioHold, Rules: slices.Concat(first, published)},
		},
	}
}

// packet decides whether to accept, drop or keep holding a packet from the kernel's queue.
func (s *sleepers) packet(p netkit.Packet) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.queue == nil {
		return // The clear method is about to close the queue, which drops the packet.
	}
	var to destination
	var sleeper *lb.Sleeper
	for _, to = range []destination{{addr: p.To}, {p.To, p.Proto, p.Port}, {proto: p.Proto, port: p.Port}} {
		if sleeper = s.asleep[to]; sleeper != nil {
			break
		}
	}
	if sleeper == nil || !sleeper.By(p.From) {
		s.queue.Accept(p.ID) // Let the packet continue, either to a task or to be refused by the routing mesh.
		return
	}
	if s.count[to] >= maxHeld {
		s.queue.Drop(p.ID)
		return
	}
	s.held[p.ID] = heldPacket{to, time.Now()}
	s.count[to]++
	if s.timer == nil {
		s.timer = time.AfterFunc(askEvery, s.askAgain)
	}
	s.requestTask(sleeper)
}

func (s *sleepers) requestTask(sleeper *lb.Sleeper) {
	if sleeper != restarting {
		s.ask(sleeper.Service)
	}
}

// release removes a packet that was accepted or dropped from the set of held packets. The caller must hold s.mu.
func (s *sleepers) release(id uint32) {
	to := s.held[id].to
	delete(s.held, id)
	if s.count[to]--; s.count[to] == 0 {
		delete(s.count, to)
	}
}

// askAgain repeats the request for tasks while packets are held, and drops packets that have been held for too long.
func (s *sleepers) askAgain() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, p := range s.held {
		if time.Since(p.at) > holdFor {
			s.queue.Drop(id)
			s.release(id)
		} else if sleeper := s.asleep[p.to]; sleeper != nil {
			s.requestTask(sleeper)
		}
	}
	s.timer = nil
	if len(s.held) > 0 {
		s.timer = time.AfterFunc(askEvery, s.askAgain)
	}
}

// clear releases all held packets and removes the rules. Connections to services that are scaled to zero are
// then refused.
func (s *sleepers) clear() error {
	s.change.Lock()
	defer s.change.Unlock()
	if s.removal != nil {
		s.removal.Stop()
		s.removal = nil
	}
	s.mu.Lock()
	clear(s.asleep)
	for id := range s.held {
		s.queue.Accept(id)
	}
	clear(s.held)
	clear(s.count)
	queue := s.queue
	s.queue = nil
	s.mu.Unlock()
	err := s.table.Clear()
	if queue != nil {
		// Close the queue without holding s.mu, because Close waits for the packet method, which needs that lock.
		err = errors.Join(err, queue.Close())
	}
	return err
}
