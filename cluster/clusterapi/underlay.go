package clusterapi

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/network/networkapi"
)

// Defaults and limits of the WireGuard network between nodes. The pool is part of the range for
// benchmarks (RFC 2544), which neither the internet nor most private networks use.
const (
	defaultUnderlayPool = "198.19.0.0/17"
	defaultUnderlayPort = 2378
	minUnderlayBits     = 8
	maxUnderlayBits     = 29
)

// NewUnderlay completes and validates the network that a user asks for. The zero one stays zero.
func NewUnderlay(asked *api.Underlay) (api.Underlay, error) {
	if asked == nil {
		return api.Underlay{}, nil
	}
	u := api.Underlay{Pool: cmp.Or(asked.Pool, netip.MustParsePrefix(defaultUnderlayPool)).Masked(), Port: cmp.Or(asked.Port, defaultUnderlayPort)}
	switch {
	case !u.Pool.Addr().Is4() || u.Pool.Bits() < minUnderlayBits || u.Pool.Bits() > maxUnderlayBits:
		return u, control.Invalid("--wireguard-pool %s: must be an IPv4 subnet from /%d to /%d", u.Pool, minUnderlayBits, maxUnderlayBits)
	case networkapi.ReservedReason(u.Pool) != "":
		return u, control.Invalid("--wireguard-pool %s: these addresses have a special use: choose private ones that no node and no network has, or leave the option out", u.Pool)
	}
	return u, nil
}

// checkUnderlay refuses a network whose addresses or port a cluster uses for something else.
func checkUnderlay(u api.Underlay, pools []netip.Prefix, dataPathPort uint32) error {
	for _, p := range pools {
		if p.Overlaps(u.Pool) {
			return control.Invalid("--wireguard-pool %s overlaps address pool %s, from which networks get their subnets: choose another one, or another --default-addr-pool", u.Pool, p)
		}
	}
	if port := uint32(u.Port); port == dataPathPort || port == dataPathPort+1 {
		return control.Invalid("--wireguard-port %d: the data path uses UDP ports %d and %d: choose another one", u.Port, dataPathPort, dataPathPort+1)
	}
	return nil
}

// UnderlayNode is what a node says of itself before it can have a session.
type UnderlayNode struct {
	Key       string           // public
	Endpoints []netip.AddrPort `json:",omitempty"`
}

// checkKey refuses a key that is none, or that of another node, whose packets would not arrive any more.
func checkKey(v *store.View, nodeID, key string) error {
	if k, err := wgtypes.ParseKey(key); err != nil || k.String() != key {
		return control.Invalid("%q is no WireGuard key", key)
	}
	for n := range v.Nodes.All() {
		if n.ID != nodeID && slices.Contains(n.WireGuard.All(), key) {
			return control.Invalid("WireGuard key %s is that of node %s", key, control.NodeName(v, n.ID))
		}
	}
	return nil
}

// UnderlayJoin is the part of a JoinRequest for a cluster with a WireGuard network.
type UnderlayJoin struct {
	UnderlayNode
	Port    uint16 // that it listens on
	Through string `json:",omitempty"` // ID of the node that it connected to
}

// UnderlayAdmission is the part of NodeCredentials for a cluster with a WireGuard network. A request
// without an UnderlayJoin gets only the network's settings, and admits no node: the machine first
// checks that it can have this network, as it could not tell the managers afterwards.
type UnderlayAdmission struct {
	api.Underlay
	Addr netip.Addr `json:",omitzero"`
	// Peers are those that the node needs for its first session, which brings all others.
	Peers []api.UnderlayPeer `json:",omitempty"`
}

// offerUnderlay answers a request to join a cluster with a WireGuard network that is not prepared for it.
func offerUnderlay(cl *api.Cluster, a JoinRequest) (*NodeCredentials, error) {
	if err := CheckKnowsUnderlay(a.Features); err != nil {
		return nil, err
	}
	return &NodeCredentials{Underlay: &UnderlayAdmission{Underlay: cl.Underlay}}, nil
}

// CheckKnowsUnderlay refuses a machine of an earlier release.
func CheckKnowsUnderlay(features []api.Feature) error {
	if slices.Contains(features, api.FeatureUnderlay) {
		return nil
	}
	return control.Invalid("the nodes of this cluster are connected by WireGuard, which the shoal of this machine does not know: upgrade it, and join again")
}

// admitToUnderlay gives a new node its address, and completes its credentials.
func admitToUnderlay(tx *store.Tx, n *api.Node, a *UnderlayJoin, out *NodeCredentials) error {
	if slices.ContainsFunc(slices.Collect(tx.Nodes.All()), outside) {
		return control.Invalid(`the nodes of this cluster are moving to a WireGuard network: join when "shoal swarm update --wireguard" on a manager has ended`)
	}
	if a.Port == 0 {
		return control.Invalid("the new node does not say on which port it listens")
	}
	if err := checkKey(&tx.View, n.ID, a.Key); err != nil {
		return err
	}
	addr, err := NextUnderlayAddr(tx)
	if err != nil {
		return err
	}
	u := tx.Cluster().Underlay
	out.Underlay = &UnderlayAdmission{Underlay: u, Addr: addr}
	for o := range tx.Nodes.All() {
		if p, ok := o.UnderlayPeer(); ok && (p.Relay || p.NodeID == a.Through) {
			out.Underlay.Peers = append(out.Underlay.Peers, p)
		}
	}
	n.Addr, n.DataPath, n.Status.Addr = netip.AddrPortFrom(addr, a.Port).String(), addr.String(), addr.String()
	n.Underlay = api.NodeUnderlay{Addr: addr, Endpoints: u.UsableEndpoints(a.Endpoints)}
	n.SetWireGuard(api.WireGuard{Key: a.Key}, time.Now())
	return nil
}

// NextUnderlayAddr takes an address for a node. That of a removed node comes last: nodes that were
// away may still know it with the old keys.
func NextUnderlayAddr(tx *store.Tx) (netip.Addr, error) {
	cl := tx.Cluster().CloneForSystemUpdate()
	taken := map[netip.Addr]bool{}
	for n := range tx.Nodes.All() {
		taken[n.Underlay.Addr] = true
	}
	pool, addr := cl.Underlay.Pool, cl.LastNodeAddr
	for range len(taken) + 1 {
		if addr = addr.Next(); !pool.Contains(addr.Next()) { // the last one is for broadcasts
			addr = FirstUnderlayAddr(cl.Underlay)
		}
		if !taken[addr] {
			cl.LastNodeAddr = addr
			return addr, tx.Put(cl) // of two transactions that took the same address, one fails
		}
	}
	return netip.Addr{}, errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
		`all addresses of the WireGuard pool %s are taken: remove nodes that are gone with "shoal node rm"`, pool))
}

// FirstUnderlayAddr returns the address of a cluster's first node.
func FirstUnderlayAddr(u api.Underlay) netip.Addr { return u.Pool.Addr().Next() }

// RegisterNode stores the key and the outer addresses of a node that has no session, so that the other
// nodes let it in.
func RegisterNode(ctx context.Context, c *control.Control, nodeID string, is UnderlayNode) error {
	return c.Update(ctx, func(tx *store.Tx) error {
		cl := tx.Cluster()
		n, ok := tx.Nodes.Get(nodeID)
		if cl == nil || !ok || !n.Underlay.Addr.IsValid() {
			return errdefs.ErrPermissionDenied.WithMessage(fmt.Sprintf("node %s is not in the cluster's WireGuard network", nodeID))
		}
		if err := checkKey(&tx.View, nodeID, is.Key); err != nil {
			return err
		}
		known, endpoints := slices.Contains(n.WireGuard.All(), is.Key), cl.Underlay.UsableEndpoints(is.Endpoints)
		if known && slices.Equal(endpoints, n.Underlay.Endpoints) {
			return nil
		}
		n = api.Clone(n)
		n.Underlay.Endpoints = endpoints
		if !known {
			n.SetWireGuard(api.WireGuard{Key: is.Key, Error: n.WireGuard.Error}, time.Now())
		}
		return tx.Put(n)
	})
}

// keysAfterLeave returns what others keep of the keys of a node that leaves. In a WireGuard network, the
// answer to its request must still reach it.
func keysAfterLeave(n *api.Node) api.WireGuard {
	if !n.Underlay.Addr.IsValid() {
		return api.WireGuard{}
	}
	return api.WireGuard{Key: n.WireGuard.Key}
}

// UnderlayInfo describes the cluster's WireGuard network; nil if it has none.
func UnderlayInfo(c *control.Control) *api.UnderlayInfo {
	v := c.View()
	cl := v.Cluster()
	if cl == nil || !cl.Underlay.On() {
		return nil
	}
	info := &api.UnderlayInfo{Underlay: cl.Underlay}
	describeMove(v, info)
	for n := range v.Nodes.All() {
		p, _ := n.UnderlayPeer()
		if !p.Relay || n.Status.State != swarm.NodeStateReady || len(p.Endpoints) == 0 || !api.Public(p.Endpoints[0].Addr()) {
			continue
		}
		if info.PublicAddr = n.OuterAddr(); p.Manager {
			break
		}
	}
	return info
}
