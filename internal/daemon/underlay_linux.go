package daemon

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/internal/membership"
	"github.com/shoal-cluster/shoal/internal/metrics"
	"github.com/shoal-cluster/shoal/internal/nodenet"
	"github.com/shoal-cluster/shoal/network/netkit"
	"github.com/shoal-cluster/shoal/network/underlay"
	"github.com/shoal-cluster/shoal/network/wireguard"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
)

// checkUnderlay returns an error if this machine cannot be part of a WireGuard network between nodes.
func checkUnderlay() error {
	if why := networkless(); why != "" {
		return errors.New(why)
	}
	tun, err := os.OpenFile("/dev/net/tun", os.O_RDWR, 0)
	if err != nil {
		return fmt.Errorf("%w: load the kernel module tun; in a container, pass the /dev/net/tun device to the container", err)
	}
	return tun.Close()
}

// addUnderlay adds this node's components for the WireGuard network between nodes. They stay idle in clusters
// without such a network.
func (h *host) addUnderlay(l *local, id membership.Identity, keys *wireguard.NodeKeys) {
	l.underlay = underlay.New(wireguardHelper(netkit.Underlay)...)
	l.nodenet = nodenet.New(nodenet.Config{
		DataDir: h.cfg.DataDir, NodeID: id.NodeID, Joined: id.Joined(), Names: id.Underlay.Names, Device: l.underlay, Endpoints: id.Endpoints,
		KeepKey: func(saved wireguard.Key, keep func(wireguard.Key)) error {
			if keys == nil {
				return fmt.Errorf("this node cannot be in its cluster's WireGuard network: %s", h.mesh.networkless)
			}
			return keys.Keep(saved, keep)
		},
		Started: func(ctx context.Context) error { return l.net.OpenUnderlay(ctx, id.Port(), uint16(id.DataPathPort)) },
		Log:     h.log.Named("wireguard"),
	})
}

// startUnderlay brings up the WireGuard device before other components need it. A node that is already a
// cluster member continues after an error, because its tasks need the daemon and the cause may be temporary.
func (m *member) startUnderlay(ctx context.Context) error {
	err := m.nodenet.Start(ctx)
	if m.parts.New {
		return err
	}
	if err != nil {
		m.log.Error("cannot start the WireGuard network; retrying", zap.Error(err))
	}
	return nil
}

// outerAddrs returns the managers with the addresses at which machines outside the WireGuard network can reach them.
func (m *member) outerAddrs(managers []swarm.Peer) []swarm.Peer {
	managers = slices.Clone(managers)
	for i, manager := range managers {
		p, _ := m.nodenet.View().Peer(manager.NodeID)
		if manager.NodeID == m.parts.Record.Get().NodeID {
			p.Endpoints = m.nodenet.Endpoints()
		}
		if len(p.Endpoints) > 0 {
			managers[i].Addr = p.Endpoints[0].String()
		}
	}
	return managers
}

// followUnderlay sets up a manager to accept WireGuard registrations from nodes that have no session. It
// returns a function that keeps the peers of the WireGuard device in sync with the nodes in the manager's
// store.
func (m *manager) followUnderlay(n *nodenet.Network, p *peers, id membership.Identity) func(context.Context) error {
	m.registrar = nodenet.Registrar{
		Network: n, Self: swarm.Peer{NodeID: id.NodeID, Addr: id.AdvertiseAddr}, Leader: p.client.Leader, Claim: m.Claim, HasSession: m.hasSession,
		Store: func(ctx context.Context, nodeID string, is clusterapi.UnderlayNode) error {
			return clusterapi.RegisterNode(ctx, m.control, nodeID, is)
		},
	}
	return func(ctx context.Context) error {
		return n.FollowStore(ctx, m.store, func() cluster.Epoch { return cluster.EpochOf(m.raft.Stats().Term) })
	}
}

func (m *manager) answerRegister(ctx context.Context, nodeID string, is clusterapi.UnderlayNode) (nodenet.Registration, error) {
	return m.registrar.Answer(ctx, nodeID, is)
}

// renewExpired renews the node's expired certificate. A node without a session first tries to reach the
// managers outside the WireGuard network.
func (p *peers) renewExpired(ctx context.Context, outside *nodenet.Outside, request []byte) (ca.Bundle, error) {
	var errs []error
	if outside.Offline() {
		bundle, err := membership.RenewExpiredOutside(ctx, outside, request)
		if err == nil {
			return bundle, nil
		}
		errs = append(errs, err)
	}
	bundle, err := membership.RenewExpired(ctx, p.client, p.node.Port, outside.Credentials, request)
	if err != nil {
		err = errors.Join(append(errs, err)...)
	}
	return bundle, err
}

// pathsTime is the timeout for reading the status from the WireGuard helper process during a Prometheus scrape.
const pathsTime = time.Second

// pathMetrics returns metrics for the WireGuard paths to other nodes that are in use. It returns nil if the
// cluster has no WireGuard network. It does not send any packets.
func (l *local) pathMetrics(ctx context.Context) (out []metrics.Path) {
	state := l.state()
	if state == nil || !l.nodenet.View().On() {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, pathsTime)
	defer cancel()
	status, err := l.underlay.Status(ctx, false)
	if err != nil {
		return nil // "shoal doctor" reports the cause of the error.
	}
	peers := map[netip.Addr]api.Peer{}
	for _, p := range state.Peers {
		peers[p.Underlay.Addr] = p
	}
	for _, path := range status.Paths {
		if p, ok := peers[path.To]; ok && path.Kind != api.PathIdle {
			out = append(out, metrics.Path{Path: path, NodeID: p.NodeID, Hostname: p.Hostname})
		}
	}
	return out
}

// refusedOutside returns advice for the user if the managers rejected this node when it contacted them
// outside the WireGuard network, and "" otherwise. A removed node only learns of its removal that way,
// because it cannot reach any manager inside the WireGuard network.
func refusedOutside(o *nodenet.Outside) string {
	if errors.Is(o.Problem(), nodenet.ErrRemoved) {
		return nodenet.ErrRemoved.Error()
	}
	return ""
}

// ServeWireGuard runs a WireGuard device in a separate process; see underlay.Serve and wireguard.Serve. The
// daemon starts that process with wireguardCommand and the device's name.
func ServeWireGuard(ctx context.Context, name string) error {
	logf := func(format string, args ...any) { fmt.Fprintf(os.Stderr, "wireguard: "+format+"\n", args...) }
	if name == netkit.Underlay {
		return underlay.Serve(ctx, logf)
	}
	return wireguard.Serve(ctx, name, logf)
}

var wireguardCommand = []string{"system", "wireguard"}

// wireguardHelper returns the command line of the WireGuard helper process with args appended. It returns nil
// if the path of the shoal executable cannot be determined.
func wireguardHelper(args ...string) []string {
	exe, err := os.Executable()
	if err != nil {
		return nil
	}
	return slices.Concat([]string{exe}, wireguardCommand, args)
}

func newWireGuard() *wireguard.Device { return wireguard.New(netkit.WireGuard, wireguardHelper()...) }
