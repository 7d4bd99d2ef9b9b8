package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/cluster/lib/hostnet"
	"github.com/shoal-cluster/shoal/cluster/rpc"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// Restoring a backup is meant for a cluster whose managers are lost. If the old managers are still running,
// the nodes would switch from them to the restored manager within seconds. Therefore the managers listed in
// the backup are first asked whether they have a leader.

// replyTime bounds how long a manager may take to answer.
const replyTime = 2 * time.Second

// reply is a manager's response to the question of which manager is the leader.
type reply struct {
	answered bool
	// leader is the responding manager or another manager. It is empty if the responding manager knows no leader.
	leader swarm.Peer
}

// checkLost returns an error if the cluster that a backup was taken from still has a leader.
func checkLost(ctx context.Context, network hostnet.Network, id Identity, bundle ca.Bundle, v *store.View) error {
	creds, err := ca.NewCredentials(bundle)
	if err != nil {
		return err
	}
	self, err := ownAddresses(network, id)
	if err != nil {
		return err
	}
	var managers []string
	// outside maps each node's address in the WireGuard network to its external addresses, because this
	// machine is not in that network yet.
	outside := map[string][]netip.AddrPort{}
	for n := range v.Nodes.All() {
		outside[n.Addr] = n.Underlay.Endpoints
		if at := id.Addrs().PortOf(n.Addrs()); n.Role == swarm.NodeRoleManager && at.IsValid() {
			managers = append(managers, at.String())
		}
	}
	port := cluster.NewPort(cluster.PortConfig{Credentials: creds, Network: network}) // The port is used only for outgoing connections.
	token := v.Cluster().JoinTokens.Manager
	ask := func(addr string) reply {
		if at, err := netip.ParseAddrPort(addr); err != nil || self[at.Addr().Unmap()] {
			return reply{answered: true}
		}
		ctx, cancel := context.WithTimeout(ctx, replyTime)
		defer cancel()
		return askWhoLeads(ctx, port, addr, token)
	}
	leader := findLeader(managers, func(addr string) reply {
		if !id.Underlay.On() {
			return ask(addr)
		}
		return askOutside(addr, outside[addr], ask)
	})
	if leader.NodeID == "" {
		return ctx.Err()
	}
	name := leader.NodeID
	if n, ok := v.Nodes.Get(leader.NodeID); ok {
		name = cmp.Or(n.Description.Hostname, name)
		if id.Underlay.On() {
			leader.Addr = n.OuterAddr()
		}
	}
	return errdefs.ErrFailedPrecondition.WithMessage(
		fmt.Sprintf(
			`nothing was restored: the cluster in this backup is running, and manager %s leads it at %s. The cluster's nodes would switch to the restored manager. To go back to the state in the backup anyway, add --force. To only see what is in the backup, use "shoal backup inspect"`,
			name,
			leader.Addr,
		),
	)
}

// askOutside queries a manager at all of its external addresses concurrently. In the returned reply, the
// manager is identified by its address in the WireGuard network, as it is in replies from other managers.
func askOutside(inside string, endpoints []netip.AddrPort, ask func(addr string) reply) (best reply) {
	replies := make([]reply, len(endpoints))
	var all sync.WaitGroup
	for i, e := range endpoints {
		all.Go(func() {
			if replies[i] = ask(e.String()); replies[i].leader.Addr == e.String() {
				replies[i].leader.Addr = inside
			}
		})
	}
	all.Wait()
	for _, r := range replies {
		if r.answered && best.leader.NodeID == "" {
			best = r
		}
	}
	return best
}

// ownAddresses returns all IP addresses of this machine.
func ownAddresses(network hostnet.Network, id Identity) (map[netip.Addr]bool, error) {
	ifaces, err := hostnet.Or(network).Interfaces()
	if err != nil {
		return nil, fmt.Errorf("list this machine's IP addresses: %w", err)
	}
	own := map[netip.Addr]bool{}
	for _, i := range ifaces {
		addrs, err := i.Addrs()
		if err != nil {
			return nil, fmt.Errorf("list the IP addresses of %s: %w", i.Name, err)
		}
		for _, a := range addrs {
			if p, err := netip.ParsePrefix(a.String()); err == nil {
				own[p.Addr().Unmap()] = true
			}
		}
	}
	// The advertised address may belong to a NAT router instead of a local interface.
	if at, err := netip.ParseAddrPort(id.AdvertiseAddr); err == nil {
		own[at.Addr().Unmap()] = true
	}
	own[id.Underlay.Outer.Addr()] = true
	return own, nil
}

// findLeader queries the given managers concurrently, and then queries any other manager that they report as
// the leader. It returns an empty peer if there is no leader.
func findLeader(addrs []string, ask func(addr string) reply) swarm.Peer {
	replies := map[string]reply{}
	for len(addrs) > 0 {
		answers := make([]chan reply, len(addrs))
		for i, addr := range addrs {
			answers[i] = make(chan reply, 1)
			go func() { answers[i] <- ask(addr) }()
		}
		for i, addr := range addrs {
			replies[addr] = <-answers[i]
		}
		var leader swarm.Peer
		if leader, addrs = leaderFromReplies(replies); leader.NodeID != "" {
			return leader
		}
	}
	return swarm.Peer{}
}

// leaderFromReplies determines the leader from the managers' replies, which are keyed by address, or returns further
// addresses to query. Managers may still report a leader that has been replaced, so that manager's own reply
// takes precedence. A reported leader that does not respond to this machine counts as the leader, because the
// other managers may be able to reach it.
func leaderFromReplies(replies map[string]reply) (leader swarm.Peer, ask []string) {
	for addr, r := range replies {
		if r.leader.NodeID == "" {
			continue
		}
		named, asked := replies[r.leader.Addr]
		switch {
		case !asked:
			ask = append(ask, r.leader.Addr)
		case r.leader.Addr == addr, !named.answered:
			return r.leader, nil
		}
	}
	return leader, ask
}

// askWhoLeads finds the leader by asking a manager which role a join token grants. Only the leader answers
// this request, and other managers respond with the leader's address. The request needs no certificate, which
// matters because this node may have been removed from the cluster after the backup was taken.
func askWhoLeads(ctx context.Context, port *cluster.Port, addr, token string) reply {
	conn, err := port.DialExpired(ctx, addr, ca.Peer{Role: ca.RoleManager})
	if err != nil {
		return reply{}
	}
	defer conn.Close()
	id, err := ca.CertificateIdentity(conn.ConnectionState().PeerCertificates[0])
	if err != nil {
		return reply{}
	}
	t := rpc.Over(conn)
	defer t.CloseIdleConnections()
	err = TokenCall.Tell(ctx, rpc.ToHost(t, addr), token)
	var other *rpc.NotLeaderError
	switch {
	case errors.As(err, &other):
		return reply{true, swarm.Peer{NodeID: other.NodeID, Addr: other.Addr}}
	// A denial also comes from the leader, because the join token may have been rotated since the backup.
	case err == nil, errdefs.IsPermissionDenied(err):
		return reply{true, swarm.Peer{NodeID: id.NodeID, Addr: addr}}
	}
	return reply{answered: errdefs.IsUnavailable(err)}
}
