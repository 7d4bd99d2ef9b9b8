package daemon

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"slices"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"shoal/cluster"
	"shoal/cluster/ca"
	"shoal/cluster/clusterapi"
	"shoal/cluster/membership"
	"shoal/cluster/nodenet"
	"shoal/network/netkit"
	"shoal/network/underlay"
	"shoal/network/wireguard"
)

// checkUnderlay returns why this machine cannot be in a WireGuard network between nodes.
func checkUnderlay() error {
	if why := networkless(); why != "" {
		return errors.New(why)
	}
	tun, err := os.OpenFile("/dev/net/tun", os.O_RDWR, 0)
	if err != nil {
		return fmt.Errorf("%w: load the kernel module tun; in a container, pass the device in", err)
	}
	return tun.Close()
}

// addUnderlay adds this node's part of the WireGuard network between nodes. It is idle in clusters without one.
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

// startUnderlay brings up the device before anything needs it. A node that is in its cluster already goes on
// after an error: its tasks need the daemon, and the cause may pass.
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

// outerAddrs returns managers with the addresses at which machines outside the WireGuard network reach them.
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

// followUnderlay makes a manager answer nodes that have no session, and returns the work that gives its
// device the nodes of its own state.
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

func (m *manager) answerRegister(r *http.Request) (any, error) { return m.registrar.Answer(r) }

// renewExpired renews an expired certificate. A node without a session asks outside the WireGuard network first.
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
