package overlay

import (
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/network/netkit"
)

// Every container packet passes through the nftables chains that are attached to hooks, and so does the
// tunnel packet that carries it. Comparing interface names is expensive, so each of these chains checks where
// a packet came from only once and then continues in a chain for that source. Rules that matter only for the
// first packet of a connection see only first packets.

// antiSpoofChains returns the chains that drop packets with a spoofed source address. They also exclude
// tunnel packets from connection tracking, because the packets inside the tunnel are tracked instead.
func antiSpoofChains(f netkit.Family) []netkit.Chain {
	return []netkit.Chain{
		{
			Name: "arrive_task",
			Rules: append([]netkit.Rule{{
				Why:   "the host's 127.0.0.1 is not for containers",
				Exprs: netkit.Join(f.DestLoopback(), netkit.Drop()),
			}}, arriveTask(f)...),
		},
		{
			Name: "arrive_tunnel",
			Rules: slices.Concat(refuseRouting(f), []netkit.Rule{
				{
					Why:   "nor is it for other nodes",
					Exprs: netkit.Join(f.DestLoopback(), netkit.Drop()),
				},
				{
					Why:   "nobody writes in the clear to an encrypted network",
					Exprs: netkit.Join(f.DestIn(setEncrypted), netkit.FromPlainTunnel(), netkit.Drop()),
				},
				{Why: "by the sender's network", Exprs: []expr.Any{f.Source(netkit.Reg0), netkit.Continue(mapSenders)}},
			}, ownArrive(f)),
		},
		{
			Name: "arrive", Type: nftables.ChainTypeFilter, Hook: nftables.ChainHookPrerouting, Priority: prioRaw,
			Rules: []netkit.Rule{
				{Why: "from containers", Exprs: netkit.Join(netkit.FromContainer(), netkit.Goto("arrive_task"))},
				{Why: "from other nodes", Exprs: netkit.Join(netkit.FromTunnel(), netkit.Goto("arrive_tunnel"))},
				{
					Why:   "tunnel from a node",
					Exprs: netkit.Join(tunnelPort(), f.SourceIn(setEnds), netkit.DestLocal(), []expr.Any{&expr.Notrack{}}),
				},
			},
		},
	}
}

// arriveTask returns the rules that validate the source address of packets from containers. For IPv6, package
// plugin validates the source address.
func arriveTask(f netkit.Family) []netkit.Rule {
	if f == netkit.IPv6 {
		return refuseRouting(f)
	}
	return []netkit.Rule{{
		Why:   "sender must be the one that lives behind the interface",
		Exprs: netkit.Join(reversePathFails(), netkit.Drop()),
	}}
}

// refuseRouting drops IPv6 packets that have a routing header, because the firewall would see only the next
// hop and not the final destination. Other extension headers are allowed. So are fragments, which connection
// tracking has already reassembled.
func refuseRouting(f netkit.Family) []netkit.Rule {
	if f == netkit.IPv4 {
		return nil // For IPv4, the kernel already rejects source-routed packets.
	}
	return []netkit.Rule{{Why: "senders choose no route", Exprs: netkit.Join(hasRoutingHeader(), netkit.Drop())}}
}

// isolationChains returns the chains that decide which connections containers and other nodes may open,
// before the routing mesh redirects them. The chains also send replies back through the node that the client
// entered by, using that node's mark on the connection.
func isolationChains(f netkit.Family) []netkit.Chain {
	return []netkit.Chain{
		{
			Name: "begin_within",
			Rules: []netkit.Rule{
				{Why: "by the sender's network", Exprs: []expr.Any{f.Source(netkit.Reg0), netkit.Continue(mapNetworks)}},
				{Why: "sender in no network", Exprs: netkit.Drop()},
			},
		},
		{
			Name: "begin_task",
			Rules: []netkit.Rule{
				{
					Why:   "to tasks and virtual addresses within a network alone",
					Exprs: netkit.Join(f.DestIn(setSubnets), netkit.Goto("begin_within")),
				},
				{
					// For a container on an internal network, connections to published ports and to the
					// host's own addresses also count as leaving the network, and are dropped.
					Why: "no way out of internal networks",
					Exprs: netkit.Join(f.SourceIn(setInternal), f.DestNotIn(setSubnets),
						f.NotToGateway(), netkit.Drop()),
				},
			},
		},
		{
			Name: "begin",
			Rules: []netkit.Rule{
				{Why: "from containers", Exprs: netkit.Join(netkit.FromContainer(), netkit.Goto("begin_task"))},
				{
					// The node that the connection entered by has already redirected it and checked its
					// source address.
					Why:   "from other nodes to published ports and within networks alone",
					Exprs: netkit.Join(netkit.FromTunnel(), f.DestNotIn(setIngress), netkit.Goto("begin_within")),
				},
			},
		},
		{
			Name: "track_tunnel",
			Rules: []netkit.Rule{
				{
					Why:   "tasks' answers",
					Exprs: netkit.Join(netkit.ReplyDirection(), f.SourceIn(setSubnets), netkit.Return()),
				},
				{Why: "task to task", Exprs: netkit.Join(f.SourceIn(setListed), netkit.Return())},
				{
					// The mark makes the kernel's reverse path check find the tunnel, even in strict mode.
					// Every packet updates the connection's mark, so replies go to the node that the client
					// used most recently.
					Why: "client's packet", Exprs: netkit.Join(
						entry(), []expr.Any{&expr.Meta{Key: expr.MetaKeyMARK, Register: netkit.Reg0, SourceRegister: true}},
						netkit.OriginalDirection(), netkit.SaveMark()),
				},
				{
					Why:   "nobody could be answered by an unknown node",
					Exprs: netkit.Join(netkit.Marked(expr.CmpOpEq), netkit.Drop()),
				},
			},
		},
		{
			Name: "track", Type: nftables.ChainTypeFilter, Hook: nftables.ChainHookPrerouting, Priority: prioTrack,
			Rules: []netkit.Rule{
				{Why: "first packets", Exprs: netkit.Join(netkit.New(), netkit.Jump("begin"))},
				{
					Why:   "answer by the same node",
					Exprs: netkit.Join(netkit.ViaOtherNode(), netkit.ReplyDirection(), netkit.FromContainer(), netkit.RestoreMark()),
				},
				{Why: "from other nodes", Exprs: netkit.Join(netkit.FromTunnel(), netkit.Goto("track_tunnel"))},
			},
		},
		{
			Name:  "answer_client",
			Rules: append(icmpErrorSourceRules(f), netkit.Rule{Why: "answer by the same node", Exprs: netkit.RestoreMark()}),
		},
		{
			Name: "refusal", Type: nftables.ChainTypeRoute, Hook: nftables.ChainHookOutput, Priority: prioTrack,
			Rules: []netkit.Rule{{
				Why:   "refusals too, and what else the host says of a connection",
				Exprs: netkit.Join(netkit.ViaOtherNode(), netkit.ReplyDirection(), netkit.Goto("answer_client")),
			}},
		},
	}
}

// icmpErrorSourceRules returns a rule that rewrites the source address of ICMP errors. If the host has no route
// to a client, it treats the client's address as its own and uses it as the source of the errors. The
// client's node would drop those errors, and the client would never learn that its packets are too large.
// IPv6 needs no such rule, because hosts only choose source addresses that an interface has.
func icmpErrorSourceRules(f netkit.Family) []netkit.Rule {
	if f == netkit.IPv6 {
		return nil
	}
	return []netkit.Rule{{
		Why:   "no task's address is this host's",
		Exprs: netkit.Join(netkit.IsProto(unix.IPPROTO_ICMP), f.SourceIn(setIngress), netkit.SetSource(dummyICMPSource)),
	}}
}

// dummyICMPSource is the IPv4 dummy address from RFC 7600, which hosts without a suitable address use as the source of
// ICMP errors.
var dummyICMPSource = netip.AddrFrom4([4]byte{192, 0, 0, 8})

// forwardChains returns the chains that filter forwarded packets, after the routing mesh has redirected them.
func forwardChains(f netkit.Family) []netkit.Chain {
	return []netkit.Chain{
		{
			Name: "speak",
			Rules: []netkit.Rule{
				{
					// Drop packets that a container or another sender behind this host sends to the tunnel's
					// port. After masquerading, such a packet would look to another node like traffic from
					// this host's tunnel, and could impersonate any task.
					Why:   "nobody behind this host may speak for its tunnel",
					Exprs: netkit.Join(f.SourceNotIn(setEnds), netkit.Drop()),
				},
			},
		},
		{
			Name: "speak_as_node",
			Rules: []netkit.Rule{
				{Why: "only forwarded packets are checked", Exprs: netkit.Join(netkit.DestLocal(), netkit.Return())},
				{
					Why:   "nobody behind this host may use another node's address",
					Exprs: netkit.Join(f.SourceIn(setEnds), reversePathFails(), netkit.Drop()),
				},
			},
		},
		{
			// Older kernels, such as Linux 5.10, check the reverse path only in the prerouting hook. This chain
			// runs after all address translation, so it sees the destination that the forward hook would see.
			Name: "before_forward", Type: nftables.ChainTypeFilter, Hook: nftables.ChainHookPrerouting, Priority: prioFilter,
			Rules: []netkit.Rule{{Why: "the tunnel's port", Exprs: netkit.Join(tunnelPort(), netkit.Goto("speak_as_node"))}},
		},
		{
			Name: "open_task",
			Rules: slices.Concat(
				otherDaemons(f),
				[]netkit.Rule{{
					Why: "containers of the engine's own networks by their published ports alone",
					Exprs: netkit.Join([]expr.Any{
						&expr.Meta{Key: expr.MetaKeyOIFNAME, Register: netkit.Reg0},
						&expr.Lookup{SourceRegister: netkit.Reg0, SetName: setBridges},
					}, netkit.NotRedirected(), netkit.Drop()),
				}},
				// The host may have a route to a larger network that contains the subnet, so packets to
				// unused addresses must be rejected explicitly.
				f.Reject("no task or virtual address", netkit.Join(
					f.DestIn(setSubnets), netkit.NotRedirected(), netkit.NotToContainer(), netkit.NotToTunnel())),
			),
		},
		{
			Name: "forward_task",
			Rules: slices.Concat(
				[]netkit.Rule{
					{Why: "first packets", Exprs: netkit.Join(netkit.New(), netkit.Jump("open_task"))},
					{
						Why:   "untracked answers would leave under the task's address",
						Exprs: netkit.Join(f.Unconnected(), netkit.Drop()),
					},
					{
						Why:   "and so would those to a node that has left",
						Exprs: netkit.Join(netkit.Marked(expr.CmpOpNeq), netkit.NotToTunnel(), netkit.Drop()),
					},
					{Why: "the tunnel's port", Exprs: netkit.Join(tunnelPort(), netkit.Jump("speak"))},
					{Why: "to another task of this node", Exprs: netkit.Join(netkit.ToContainer(), netkit.Return())},
				},
				dropUnknownSubnets(f),
				[]netkit.Rule{{
					// This rule applies before the first node state arrives, and to networks that were
					// removed. A removed network may have been encrypted, and its open connections would
					// otherwise leave the host unencrypted through any remaining route.
					Why:   "no way out of networks that are not known",
					Exprs: netkit.Join(f.SourceNotIn(setSubnets), netkit.Drop()),
				}},
			),
		},
		{
			Name: "forward_tunnel",
			Rules: []netkit.Rule{
				{
					Why:   "untracked answers would leave under the task's address",
					Exprs: netkit.Join(f.Unconnected(), netkit.Drop()),
				},
				{Why: "the tunnel's port", Exprs: netkit.Join(tunnelPort(), netkit.Jump("speak"))},
				{Why: "to a task of this node", Exprs: netkit.Join(netkit.ToContainer(), netkit.Return())},
				{
					Why:   "other nodes' traffic ends here",
					Exprs: netkit.Join(netkit.New(), netkit.Drop()),
				},
				{
					// A packet that arrived through the encrypted tunnel must not be forwarded unencrypted.
					// That could happen, for example, when a task and its network have been removed from this
					// node and another node that does not know yet keeps sending. Only replies to clients of
					// published ports are forwarded.
					Why:   "what came in encrypted does not go on in the clear",
					Exprs: netkit.Join(netkit.FromEncryptedTunnel(), netkit.NotRedirected(), netkit.Drop()),
				},
				{
					// Connections to virtual IPs are also redirected, so the previous rule does not catch them.
					Why: "what came in encrypted does not go on in the clear",
					Exprs: netkit.Join(netkit.FromEncryptedTunnel(), netkit.Established(),
						f.SourceNotIn(setIngress), netkit.Drop()),
				},
			},
		},
		{
			Name: "forward_stranger",
			Rules: []netkit.Rule{
				{
					Why:   "from outside by published ports alone",
					Exprs: netkit.Join(netkit.ToContainer(), netkit.Drop()),
				},
				{
					Why:   "from outside by published ports alone, wherever the task is",
					Exprs: netkit.Join(netkit.ToTunnel(), netkit.Drop()),
				},
			},
		},
		{
			Name: "forward", Type: nftables.ChainTypeFilter, Hook: nftables.ChainHookForward, Priority: prioFilter,
			Rules: slices.Concat(
				[]netkit.Rule{
					{Why: "from containers", Exprs: netkit.Join(netkit.FromContainer(), netkit.Goto("forward_task"))},
					{Why: "from other nodes", Exprs: netkit.Join(netkit.FromTunnel(), netkit.Goto("forward_tunnel"))},
					{
						Why:   "from outside, and not redirected",
						Exprs: netkit.Join(netkit.New(), netkit.NotRedirected(), netkit.Jump("forward_stranger")),
					},
				},
				untrackedExternalRules(f),
				[]netkit.Rule{{Why: "the tunnel's port", Exprs: netkit.Join(tunnelPort(), netkit.Jump("speak"))}},
			),
		},
	}
}

// untrackedExternalRules returns a rule that also blocks untracked packets from outside to containers. The rules
// for the first packet of a connection never see untracked packets.
func untrackedExternalRules(f netkit.Family) []netkit.Rule {
	if f == netkit.IPv4 {
		return nil
	}
	return []netkit.Rule{{
		Why:   "neighbor discovery from outside",
		Exprs: netkit.Join(netkit.Untracked(), netkit.Jump("forward_stranger")),
	}}
}

// inputChains returns the chains that filter packets addressed to the host itself.
func inputChains(f netkit.Family) []netkit.Chain {
	return []netkit.Chain{
		{
			Name: "input", Type: nftables.ChainTypeFilter, Hook: nftables.ChainHookInput, Priority: prioFilter,
			Rules: slices.Concat(
				[]netkit.Rule{
					{
						Why:   "tunnels of nodes of this cluster alone",
						Exprs: netkit.Join(tunnelPort(), f.SourceNotIn(setEnds), netkit.Drop()),
					},
					// TCP resets and ICMP errors can also arrive here and must not be rejected.
					{Why: "first packets alone are refused", Exprs: netkit.Join(netkit.NotNew(), netkit.Return())},
				},
				allowOnlyDNS(f),
				ownDaemon(f),
				// The host has a local route for each whole subnet. Packets that were not redirected before
				// this point must not reach the host's own services.
				f.Reject("no task or virtual address", f.DestIn(setSubnets)),
			),
		},
	}
}

// postroutingChains returns the chains that filter and masquerade packets that go out to a container, another
// node or an external host.
func postroutingChains(f netkit.Family) []netkit.Chain {
	return []netkit.Chain{
		{
			// The routes normally keep encrypted traffic in the encrypted tunnel. These rules protect it
			// while routes are wrong or missing, for example just after the encrypted tunnel was removed.
			Name: "leave_encrypted",
			Rules: []netkit.Rule{
				{
					Why:   "encrypted networks are never sent in the clear",
					Exprs: netkit.Join(netkit.ToPlainTunnel(), netkit.Drop()),
				},
				{
					Why:   "nor past the tunnels",
					Exprs: netkit.Join(netkit.NotToContainer(), netkit.ToNoEncryptedTunnel(), netkit.NotToLoopback(), netkit.Drop()),
				},
			},
		},
		{
			Name: "leave_tunnel",
			Rules: append(ownLeave(f), []netkit.Rule{
				{
					Why:   "nor are their tasks' answers",
					Exprs: netkit.Join(f.SourceIn(setEncrypted), netkit.ToPlainTunnel(), netkit.Drop()),
				},
				{Why: "no larger than the tunnel takes", Exprs: clampMSS()},
			}...),
		},
		{
			Name: "leave", Type: nftables.ChainTypeFilter, Hook: nftables.ChainHookPostrouting, Priority: prioTrack,
			Rules: []netkit.Rule{
				{
					// If the mark stayed, the encapsulated packet would be routed into the tunnel again.
					Why: "the mark has done its work", Exprs: netkit.Join(netkit.Marked(expr.CmpOpNeq), netkit.Unmark()),
				},
				{Why: "to encrypted networks", Exprs: netkit.Join(f.DestIn(setEncrypted), netkit.Jump("leave_encrypted"))},
				{Why: "to other nodes", Exprs: netkit.Join(netkit.ToTunnel(), netkit.Goto("leave_tunnel"))},
			},
		},
		{
			Name: "postrouting", Type: nftables.ChainTypeNAT, Hook: nftables.ChainHookPostrouting, Priority: prioSNAT,
			Rules: []netkit.Rule{{
				Why:   "others know the host, not the network",
				Exprs: netkit.Join(f.SourceIn(setOutgoing), f.DestNotIn(setSubnets), []expr.Any{&expr.Masq{}}),
			}},
		},
		{
			Name: "depart", Type: nftables.ChainTypeFilter, Hook: nftables.ChainHookOutput, Priority: prioRaw,
			Rules: []netkit.Rule{
				{
					Why:   "tunnel to a node",
					Exprs: netkit.Join(tunnelPort(), f.DestIn(setEnds), []expr.Any{&expr.Notrack{}}),
				},
				{
					// Suppress the ICMP error while the DNS server is down. A client that gets the error
					// gives up immediately. Without the error it retries, which gives the daemon time to
					// restart.
					Why:   "DNS queries wait for the daemon",
					Exprs: netkit.Join(refusesQuery(f), netkit.Drop()),
				},
			},
		},
	}
}

// engineClients returns a chain that makes containers on the engine's local bridges appear to tasks with this
// node's address. Docker Engine 28 and later drops packets that reach such a container through any interface
// but its bridge, before shoal's rules run, and that includes the task's replies. Replies to the host's
// address get through. With older engines, the containers keep their own addresses.
func engineClients(f netkit.Family, node netip.Addr) []netkit.Chain {
	return []netkit.Chain{{
		Name: "engine_clients", Type: nftables.ChainTypeNAT, Hook: nftables.ChainHookPostrouting, Priority: prioMesh,
		Rules: []netkit.Rule{{
			Why: "a container on the engine's own bridge gets no other answers",
			Exprs: netkit.Join(netkit.Redirected(), f.DestIn(setSubnets), []expr.Any{
				&expr.Meta{Key: expr.MetaKeyIIFNAME, Register: netkit.Reg0},
				&expr.Lookup{SourceRegister: netkit.Reg0, SetName: setBridges},
			}, netkit.SourceNAT(f.HostClient(node))),
		}},
	}}
}

// dropUnknownSubnets rejects packets that may be addressed to a new subnet of an encrypted network that this
// node does not know yet. Such packets would be masqueraded and leave the host unencrypted. The addresses of
// other nodes are exempt, because they are never in a subnet. So are replies to clients of other nodes, such as their
// reverse proxies: these are marked, and can only leave through the tunnel by which the request came.
func dropUnknownSubnets(f netkit.Family) []netkit.Rule {
	return f.Reject("an encrypted network may have grown there",
		netkit.Join(f.DestIn(setGrounds), f.DestNotIn(setSubnets), f.DestNotIn(setEnds), netkit.Marked(expr.CmpOpEq)))
}

// allowOnlyDNS allows only DNS queries from containers to the gateway address. Without these rules, the
// gateway address would expose all of the host's services.
func allowOnlyDNS(f netkit.Family) []netkit.Rule {
	var rules []netkit.Rule
	for _, proto := range []byte{unix.IPPROTO_UDP, unix.IPPROTO_TCP} {
		rules = append(rules, netkit.Rule{
			Why:   "containers ask for names",
			Exprs: netkit.Join(f.DestGateway(), netkit.ToPort(proto, netkit.NamesPort), netkit.FromContainer(), netkit.Return()),
		})
	}
	return append(rules, f.Reject("the gateway answers names alone", f.DestGateway())...)
}
