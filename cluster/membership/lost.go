package membership

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"sync"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster"
	"shoal/cluster/ca"
	"shoal/cluster/rpc"
	"shoal/cluster/store"
)

// A backup is for a cluster whose managers are lost. If they are not, the nodes leave them for
// the restored one within seconds. So those in the backup are asked first whether one leads.

// replyTime bounds how long a manager may take to answer.
const replyTime = 2 * time.Second

// reply is what a manager says about who leads.
type reply struct {
	answered bool
	leader   swarm.Peer // itself, or another; empty if it knows none
}

// checkLost returns an error if the cluster in a backup has a leader.
func checkLost(ctx context.Context, id Identity, bundle ca.Bundle, v *store.View) error {
	creds, err := ca.NewCredentials(bundle)
	if err != nil {
		return err
	}
	self, err := ownAddresses(id)
	if err != nil {
		return err
	}
	var managers []string
	outside := map[string][]netip.AddrPort{} // by the address inside a WireGuard network, which this machine is not in yet
	for n := range v.Nodes.All() {
		outside[n.Addr] = n.Underlay.Endpoints
		if at := id.Addrs().PortOf(n.Addrs()); n.Role == swarm.NodeRoleManager && at.IsValid() {
			managers = append(managers, at.String())
		}
	}
	port := cluster.NewPort(cluster.PortConfig{Credentials: creds}) // only to connect to others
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
	return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(`nothing was restored: the cluster in this backup is running, and manager %s leads it at %s. Its nodes would leave it for the restored manager. To go back to the state in the backup anyway, add --force. To only see what is in the backup, use "shoal backup inspect"`, name, leader.Addr))
}

// askOutside asks a manager at all its outer addresses at once. The reply names it by its address inside, as
// those of other managers do.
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

// ownAddresses returns all addresses of this machine.
func ownAddresses(id Identity) (map[netip.Addr]bool, error) {
	addrs, err := net.InterfaceAddrs()
	if err != nil {
		return nil, fmt.Errorf("list this machine's addresses: %w", err)
	}
	own := map[netip.Addr]bool{}
	for _, a := range addrs {
		if p, err := netip.ParsePrefix(a.String()); err == nil {
			own[p.Addr().Unmap()] = true
		}
	}
	if at, err := netip.ParseAddrPort(id.AdvertiseAddr); err == nil { // may be that of a router
		own[at.Addr().Unmap()] = true
	}
	own[id.Underlay.Outer.Addr()] = true
	return own, nil
}

// findLeader asks managers, all at once, and then those that they name. It returns an empty
// peer if none leads.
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
		if leader, addrs = judge(replies); leader.NodeID != "" {
			return leader
		}
	}
	return swarm.Peer{}
}

// judge returns who leads by the replies of managers, which are by address, or whom to ask as
// well. Managers still name a leader that was replaced, but it says itself that it does not
// lead. One that only they can reach leads.
func judge(replies map[string]reply) (leader swarm.Peer, ask []string) {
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

// askWhoLeads asks a manager which role a join token is for. Only a leader answers that, and
// others name it. That needs no certificate: this node may have been removed after
// the backup.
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
	err = rpc.Ask(ctx, t, http.MethodPost, "https://"+addr+PathToken, token, new(swarm.NodeRole))
	var other *rpc.NotLeaderError
	switch {
	case errors.As(err, &other):
		return reply{true, swarm.Peer{NodeID: other.NodeID, Addr: other.Addr}}
	case err == nil, errdefs.IsPermissionDenied(err): // the token may have been rotated since
		return reply{true, swarm.Peer{NodeID: id.NodeID, Addr: addr}}
	}
	return reply{answered: errdefs.IsUnavailable(err)}
}
