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

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/networks/networkapi"
)

// These are the defaults and limits of the WireGuard network between nodes. The default pool is part of the
// IP range reserved for benchmarks (RFC 2544), which is not used on the internet or in most private networks.
const (
	defaultUnderlayPool = "198.19.0.0/17"
	defaultUnderlayPort = 2378
	minUnderlayBits     = 8
	maxUnderlayBits     = 29
)

// NewUnderlay fills in the defaults of the WireGuard network that a user requested, and validates the result.
// If asked is nil, it returns the zero value, which means no WireGuard network.
func NewUnderlay(asked *api.Underlay) (api.Underlay, error) {
	if asked == nil {
		return api.Underlay{}, nil
	}
	u := api.Underlay{Pool: cmp.Or(asked.Pool, netip.MustParsePrefix(defaultUnderlayPool)).Masked(), Port: cmp.Or(asked.Port, defaultUnderlayPort)}
	switch {
	case !u.Pool.Addr().Is4() || u.Pool.Bits() < minUnderlayBits || u.Pool.Bits() > maxUnderlayBits:
		return u, control.Invalid("--wireguard-pool %s: must be an IPv4 subnet from /%d to /%d", u.Pool, minUnderlayBits, maxUnderlayBits)
	case networkapi.ReservedReason(u.Pool) != "":
		return u, control.Invalid("--wireguard-pool %s: these IP addresses are reserved for a special use: "+
			"choose a private range that no node or network uses, or omit the option", u.Pool)
	}
	return u, nil
}

// checkUnderlay rejects a WireGuard network whose IP addresses or port the cluster already uses for another purpose.
func checkUnderlay(u api.Underlay, pools []netip.Prefix, dataPathPort uint32) error {
	for _, p := range pools {
		if p.Overlaps(u.Pool) {
			return control.Invalid("--wireguard-pool %s overlaps address pool %s, from which networks get their subnets: "+
				"choose a different --wireguard-pool or --default-addr-pool", u.Pool, p)
		}
	}
	if port := uint32(u.Port); port == dataPathPort || port == dataPathPort+1 {
		return control.Invalid("--wireguard-port %d: the data path already uses UDP ports %d and %d: choose a different port", u.Port, dataPathPort, dataPathPort+1)
	}
	return nil
}

// UnderlayNode holds the WireGuard key and endpoints that a node must report before it can open a session
// with the leader.
type UnderlayNode struct {
	Key       string           // the node's WireGuard public key
	Endpoints []netip.AddrPort `json:",omitempty"`
}

// checkKey rejects an invalid WireGuard key. It also rejects a key that another node already uses, because
// that node's packets would no longer be delivered.
func checkKey(v *store.View, nodeID, key string) error {
	if k, err := wgtypes.ParseKey(key); err != nil || k.String() != key {
		return control.Invalid("%q is not a valid WireGuard key", key)
	}
	for n := range v.Nodes.All() {
		if n.ID != nodeID && slices.Contains(n.WireGuard.All(), key) {
			return control.Invalid("WireGuard key %s is already used by node %s", key, control.NodeName(v, n.ID))
		}
	}
	return nil
}

// UnderlayJoin is the part of a JoinRequest that is needed to join a cluster with a WireGuard network.
type UnderlayJoin struct {
	UnderlayNode
	Port    uint16 // the port that the joining node listens on
	Through string `json:",omitempty"` // ID of the node that the joining node connected to
}

// UnderlayAdmission is the part of NodeCredentials that is specific to a cluster with a WireGuard network. A
// join request without an UnderlayJoin gets only the network's settings and does not add a node. This lets
// the machine first check that it can set up the WireGuard network, because it could not report a failure to
// the managers after joining.
type UnderlayAdmission struct {
	api.Underlay
	Addr netip.Addr `json:",omitzero"`
	// Peers lists the WireGuard peers that the new node needs to open its first session with the leader. The
	// node receives all other peers through that session.
	Peers []api.UnderlayPeer `json:",omitempty"`
}

// offerUnderlay answers a join request that has no WireGuard details although the cluster has a WireGuard
// network. The answer contains only the network's settings.
func offerUnderlay(cl *api.Cluster) *NodeCredentials {
	return &NodeCredentials{Underlay: &UnderlayAdmission{Underlay: cl.Underlay}}
}

// admitToUnderlay assigns a new node its IP address in the WireGuard network, and adds the network's details
// to the node's credentials.
func admitToUnderlay(tx *store.Tx, n *api.Node, a *UnderlayJoin, out *NodeCredentials) error {
	if slices.ContainsFunc(slices.Collect(tx.Nodes.All()), awaitsWireGuardMigration) {
		return control.Invalid(
			`the nodes of this cluster are migrating to a WireGuard network: join again after "shoal swarm update --wireguard" has finished on a manager`,
		)
	}
	if a.Port == 0 {
		return control.Invalid("the join request does not specify the port that the new node listens on")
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

// NextUnderlayAddr allocates an IP address in the WireGuard network for a node. The address of a removed node
// is reused as late as possible, because nodes that were down may still associate it with the removed node's
// keys.
func NextUnderlayAddr(tx *store.Tx) (netip.Addr, error) {
	cl := tx.Cluster().CloneForSystemUpdate()
	taken := map[netip.Addr]bool{}
	for n := range tx.Nodes.All() {
		taken[n.Underlay.Addr] = true
	}
	pool, addr := cl.Underlay.Pool, cl.LastNodeAddr
	for range len(taken) + 1 {
		if addr = addr.Next(); !pool.Contains(addr.Next()) { // The last IP address of the pool is the broadcast address.
			addr = FirstUnderlayAddr(cl.Underlay)
		}
		if !taken[addr] {
			cl.LastNodeAddr = addr
			// Writing the cluster object ensures that if two transactions allocate the same IP address, one
			// of them fails.
			return addr, tx.Put(cl)
		}
	}
	return netip.Addr{}, errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
		`all IP addresses of the WireGuard pool %s are in use: remove nodes that no longer exist with "shoal node rm"`, pool))
}

// FirstUnderlayAddr returns the IP address of a cluster's first node in the WireGuard network.
func FirstUnderlayAddr(u api.Underlay) netip.Addr { return u.Pool.Addr().Next() }

// RegisterNode stores the WireGuard key and the external endpoints of a node that has no session with the
// leader, so that the other nodes accept its WireGuard traffic.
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

// keysAfterLeave returns the WireGuard keys that other nodes keep for a node that leaves the cluster. In a
// cluster with a WireGuard network the current key is kept, because the response to the leave request must
// still reach the node.
func keysAfterLeave(n *api.Node) api.WireGuard {
	if !n.Underlay.Addr.IsValid() {
		return api.WireGuard{}
	}
	return api.WireGuard{Key: n.WireGuard.Key}
}

// UnderlayInfo describes the cluster's WireGuard network. It returns nil if the cluster has no such network.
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
		info.PublicAddr = n.OuterAddr()
		if p.Manager {
			break
		}
	}
	return info
}
