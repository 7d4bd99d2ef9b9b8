package collect

import (
	"context"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/google/nftables"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/internal/doctor"
	"github.com/shoal-cluster/shoal/network/hostfirewall"
	"github.com/shoal-cluster/shoal/network/netkit"
	"github.com/shoal-cluster/shoal/network/overlay"
	"github.com/shoal-cluster/shoal/network/pathcheck"
)

const (
	// packetTime is the timeout of each connectivity test. It allows for one lost SYN, which TCP retransmits
	// after a second.
	packetTime = 1300 * time.Millisecond
	// remoteAttempts is how many connection attempts are made to another node, one every attemptEvery.
	// Several attempts ensure that packet loss is not mistaken for a blocked path.
	remoteAttempts = 6
	attemptEvery   = 100 * time.Millisecond
	// maxRemoteNodes and maxRemoteTasks limit how many other nodes are tested, and how many tasks on each node.
	maxRemoteNodes = 32
	maxRemoteTasks = 2
	// testPort is the port on which the second test endpoint listens. It is the port of the discard protocol.
	testPort = 9
)

// trafficFacts sends test packets along the same paths that a task's packets take. It returns nil if the node
// has no cluster network to send them in.
func (n *Node) trafficFacts(ctx context.Context, s *api.NodeState) *doctor.Traffic {
	network, subnet := testSubnet(s, n.InUse.Conflicts())
	if network == nil || s.Node.Networkless != "" || n.Network.Problem() != "" {
		return nil
	}
	// Run one test at a time, because there is only one pair of test IP addresses.
	n.testing.Lock()
	defer n.testing.Unlock()
	if deadline, ok := ctx.Deadline(); ok && time.Until(deadline) < packetTime {
		return &doctor.Traffic{Error: "other doctor checks that were running on this node took too long"}
	}
	t, err := n.sendPackets(ctx, s, network, subnet)
	if err != nil {
		return &doctor.Traffic{Error: err.Error()}
	}
	return t
}

// testSubnet chooses the subnet for the test IP addresses. It prefers the ingress network, because other
// nodes can reply to ingress addresses without having routes to them. It avoids IP ranges that the host uses
// for other purposes.
func testSubnet(s *api.NodeState, conflicts []api.RangeConflict) (network *api.Network, subnet netip.Prefix) {
	for _, id := range slices.Sorted(maps.Keys(s.Networks)) {
		candidate := s.Networks[id]
		if len(candidate.Subnets) == 0 {
			continue
		}
		p := candidate.Subnets[0].Prefix.Masked()
		_, _, ok := pathcheck.SpareAddrs(p)
		shared := s.Node.Surrounds(p, s.AddrPools) || slices.ContainsFunc(conflicts, func(c api.RangeConflict) bool { return c.Subnet.Overlaps(p) })
		if ok && !shared && (network == nil || candidate.Spec.Ingress) {
			network, subnet = candidate, p
		}
	}
	return network, subnet
}

// sendPackets tests all network paths concurrently, and looks for the cause of each failure.
func (n *Node) sendPackets(ctx context.Context, s *api.NodeState, network *api.Network, subnet netip.Prefix) (*doctor.Traffic, error) {
	first, last, _ := pathcheck.SpareAddrs(subnet)
	client, err := pathcheck.Attach(pathcheck.ClientIface, first)
	if err != nil {
		return nil, err
	}
	defer client.Close()
	server, err := pathcheck.Attach(pathcheck.ServerIface, last)
	if err != nil {
		return nil, err
	}
	defer server.Close()
	listener, err := server.Listen(ctx, testPort)
	if err != nil {
		return nil, err
	}
	defer listener.Close()

	t := &doctor.Traffic{Pool: poolOf(s, subnet).String(), Detour: detourFacts(server.DetourTo())}
	if peers := overlay.Compile(s).Tunnel.Peers; len(peers) > 0 && servesPorts(s) {
		t.ReplyDetour = detourFacts(server.DetourOfReplies(peers[0].Mark))
	}
	task, dns := netip.AddrPortFrom(last, testPort), netip.AddrPortFrom(netkit.Gateway, netkit.NamesPort)
	var all sync.WaitGroup
	all.Go(func() { t.Forward = probeTCP(ctx, packetTime, client, task) })
	all.Go(func() { t.DNSUDP = probeUDP(ctx, client, dns) })
	// If the DNS server has a problem, nothing is listening. That problem is reported by a separate finding.
	if n.Names.Problem() == "" {
		all.Go(func() { t.DNSTCP = probeTCP(ctx, packetTime, client, dns) })
	}
	if network.Spec.Ingress {
		all.Go(func() { t.Remote = n.sendToTasks(ctx, client, remoteTasks(s, network.ID)) })
	}
	all.Wait()

	packet := hostfirewall.Packet{In: pathcheck.ClientIface, Protocol: "tcp", Source: first, Original: dns, Dest: dns}
	if t.DNSUDP.Error != "" {
		packet.Protocol = "udp"
	}
	if t.DNSUDP.Error != "" || t.DNSTCP.Error != "" {
		t.InputFilter = filterFacts(ctx, nftables.ChainHookInput, packet)
	}
	if t.Forward.Error != "" {
		packet = hostfirewall.Packet{In: pathcheck.ClientIface, Out: pathcheck.ServerIface, Protocol: "tcp", Source: first, Original: task, Dest: task}
		t.ForwardFilter = filterFacts(ctx, nftables.ChainHookForward, packet)
	}
	return t, nil
}

// sendToTasks connects to tasks on all other nodes concurrently. A node passes the test if any attempt to
// connect to one of its tasks gets an answer.
func (n *Node) sendToTasks(ctx context.Context, client *pathcheck.Endpoint, tasks map[string][]netip.AddrPort) map[string]doctor.Probe {
	results := map[string]doctor.Probe{}
	var (
		mu  sync.Mutex
		all sync.WaitGroup
	)
	for node, addrs := range tasks {
		pending, passed := context.WithCancel(ctx)
		defer passed()
		for i := range remoteAttempts {
			all.Go(func() {
				if !notify.Sleep(pending, time.Duration(i)*attemptEvery) {
					return
				}
				p := probeTCP(pending, n.limit(packetTime), client, addrs[i%len(addrs)])
				if p.Error == syscall.ECONNREFUSED.Error() {
					// A refused connection shows that the network path works, even though the task is not
					// listening or does not allow this client.
					p.Error = ""
				}
				mu.Lock()
				defer mu.Unlock()
				if !p.Tried || pending.Err() != nil {
					return
				}
				results[node] = p
				if p.Error == "" {
					passed()
				}
			})
		}
	}
	all.Wait()
	return results
}

// remoteTasks returns the addresses of some tasks on other nodes that serve published TCP ports, keyed by node ID.
func remoteTasks(s *api.NodeState, ingressID string) map[string][]netip.AddrPort {
	tasks := map[string][]netip.AddrPort{}
	for _, id := range slices.Sorted(maps.Keys(s.Endpoints)) {
		e := s.Endpoints[id]
		i := slices.IndexFunc(e.Ports, func(p api.Port) bool { return p.Protocol == "tcp" })
		if i < 0 {
			continue
		}
		for _, b := range e.Backends {
			peer, known := s.Peers[b.NodeID]
			have := len(tasks[b.NodeID])
			full := have == maxRemoteTasks || have == 0 && len(tasks) == maxRemoteNodes
			if !known || peer.Down || s.Remotes[b.TaskID] == nil || full {
				continue
			}
			for _, at := range b.Networks {
				if at.NetworkID == ingressID {
					tasks[b.NodeID] = append(tasks[b.NodeID], netip.AddrPortFrom(at.Addr.Addr(), e.Ports[i].Target))
				}
			}
		}
	}
	return tasks
}

// servesPorts reports whether any task on this node serves a published port.
func servesPorts(s *api.NodeState) bool {
	for _, e := range s.Endpoints {
		if len(e.Ports) > 0 && slices.ContainsFunc(e.Backends, func(b api.Backend) bool { return b.NodeID == s.Node.ID }) {
			return true
		}
	}
	return false
}

// poolOf returns the address pool that contains a subnet, or the subnet itself if no pool contains it.
func poolOf(s *api.NodeState, subnet netip.Prefix) netip.Prefix {
	for _, pool := range s.AddrPools {
		if pool.Contains(subnet.Addr()) {
			return pool
		}
	}
	return subnet
}

// probeTCP tests a TCP connection. A test that is cut short because the experiments ran out of time
// counts as not tried.
func probeTCP(ctx context.Context, limit time.Duration, from *pathcheck.Endpoint, to netip.AddrPort) doctor.Probe {
	limited, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	err := from.Connect(limited, to)
	switch {
	case err == nil:
		return doctor.Probe{Tried: true}
	case cutShort(ctx, limited) && !errors.As(err, new(syscall.Errno)):
		return doctor.Probe{}
	}
	return doctor.Probe{Tried: true, Error: reason(err)}
}

func probeUDP(ctx context.Context, from *pathcheck.Endpoint, to netip.AddrPort) doctor.Probe {
	limited, cancel := context.WithTimeout(ctx, packetTime)
	defer cancel()
	arrived, err := from.ReachesHost(limited, to)
	if err != nil || !arrived && cutShort(ctx, limited) {
		return doctor.Probe{} // Count the test as not tried. The kernel check reports a missing CAP_NET_RAW separately.
	}
	return udpProbeResult(arrived)
}

// cutShort reports whether a test got less than its full timeout because the experiments were canceled or
// reached their deadline.
func cutShort(diagnosis, test context.Context) bool {
	whole, limited := diagnosis.Deadline()
	own, _ := test.Deadline()
	return diagnosis.Err() != nil || limited && own.Equal(whole)
}

func detourFacts(d *pathcheck.Detour) *doctor.Detour {
	if d == nil {
		return nil
	}
	return &doctor.Detour{Priority: d.Priority, Table: d.Table, Iface: d.Iface, Replies: overlay.RuleForReplies(d.Priority)}
}

// filterFacts looks for the firewall rules and chains that may block a packet at a netfilter hook. If the
// rules cannot be read, the finding is only less precise.
func filterFacts(ctx context.Context, hook *nftables.ChainHook, p hostfirewall.Packet) (f doctor.Filter) {
	if rules, err := hostfirewall.Read(ctx, netkit.IPv4); err == nil {
		if result := rules.Evaluate(p); result.Closed() {
			f.Rule = result.BlockedBy
		}
	}
	chains, _ := hostfirewall.Chains(netkit.IPv4, hook)
	for _, c := range chains {
		if c.Drops {
			f.Dropping = append(f.Dropping, c.Name)
		} else {
			f.Others = append(f.Others, c.Name)
		}
	}
	return f
}
