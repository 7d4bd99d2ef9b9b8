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

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// JoinRequest is what a new node sends to join the cluster.
type JoinRequest struct {
	Token    secret.Value
	Request  []byte     // certificate signing request, PEM
	Addr     string     // host:port at which other nodes reach the joining node's TLS port
	DataPath string     // the IP address at which overlay tunnels to the joining node terminate
	Second   api.Second `json:",omitzero"`
	// ListensOnOne is true if the node listens on a single IP address, and therefore has no second IP address
	// to report in the field Second.
	ListensOnOne bool `json:",omitempty"`
	// LacksDataPath is true if none of the joining node's interfaces has the DataPath address. Either the
	// address is forwarded to the node through NAT, or it is a configuration mistake.
	LacksDataPath bool `json:",omitempty"`
	Availability  swarm.NodeAvailability
	Description   swarm.NodeDescription
	Features      []api.Feature `json:",omitempty"`
	Underlay      *UnderlayJoin `json:",omitempty"`
}

func (a JoinRequest) addrs() api.NodeAddrs { return api.ParseNodeAddrs(a.Addr, a.DataPath, a.Second) }

// CheckVersion returns an error if the joining machine is too old to share a cluster with this release.
func (a JoinRequest) CheckVersion() error {
	if api.VersionOf(a.Features) < api.OldestVersion {
		return errdefs.ErrFailedPrecondition.WithMessage("this machine cannot join: " + api.TooOld)
	}
	return nil
}

// usesDataPathByMistake reports whether a joining machine has specified the data path address of existing node n by
// mistake. Using the same address can be legitimate for a reinstalled machine or a machine at another site,
// but such a machine has the address on one of its interfaces or also advertises the address.
func (a JoinRequest) usesDataPathByMistake(n *api.Node) bool {
	return a.LacksDataPath && hostOf(a.Addr) != a.DataPath && a.Addr != n.Addr && n.Status.State == swarm.NodeStateReady
}

// NodeCredentials are what a new node needs to take part in the cluster.
type NodeCredentials struct {
	NodeID       string
	ClusterID    string
	Role         swarm.NodeRole
	Cert         []byte // PEM: the certificate, followed by an intermediate while the root is being rotated
	Roots        []byte // PEM: the roots to trust
	DataPathPort uint32
	Managers     []swarm.Peer
	Lock         api.Lock           // Lock holds the autolock state. It is sent only to managers.
	Underlay     *UnderlayAdmission `json:",omitempty"`
}

// Admit adds a joining node to the cluster, with the role that its join token grants.
func Admit(ctx context.Context, c *control.Control, a JoinRequest) (*NodeCredentials, error) {
	if err := a.CheckVersion(); err != nil {
		return nil, err
	}
	token, err := ca.ParseToken(a.Token.Reveal())
	if err != nil {
		return nil, err
	}
	if err := normalizeAvailability(&a.Availability); err != nil {
		return nil, err
	}
	key, err := ca.RequestKeyID(a.Request)
	if err != nil {
		return nil, err
	}
	nodeID := api.NewID()
	var out *NodeCredentials
	err = c.Update(ctx, func(tx *store.Tx) error {
		cl := tx.Cluster()
		if cl == nil {
			return control.ErrNoCluster
		}
		role, labels, err := roleAndLabelsOf(token, cl, c.Now())
		if err != nil {
			return err
		}
		// Make the transaction depend on the cluster object, so that a join token that is rotated
		// concurrently is not accepted.
		tx.Check(cl)
		if !cl.Underlay.On() {
			err = cmp.Or(checkTunnels(&tx.View, a), checkPlainTraffic(&tx.View, a.addrs()))
		} else if a.Underlay == nil {
			out = offerUnderlay(cl)
			return nil
		}
		if err != nil {
			return err
		}
		if role == swarm.NodeRoleManager {
			const remedy = "upgrade shoal on this machine before it joins as a manager"
			if err := control.CheckManagerVersion(&tx.View, api.VersionOf(a.Features), remedy); err != nil {
				return err
			}
		}
		if err := checkReadsRanges(&tx.View, api.VersionOf(a.Features)); err != nil {
			return err
		}
		if out, err = issueNodeCredentials(c, tx, cl, a.Request, nodeID, role); err != nil {
			return err
		}
		n := &api.Node{
			Meta:        api.Meta{ID: nodeID},
			Spec:        swarm.NodeSpec{Annotations: swarm.Annotations{Labels: labels}, Role: role, Availability: a.Availability},
			Role:        role,
			Description: a.Description,
			Status:      swarm.NodeStatus{State: swarm.NodeStateUnknown, Addr: hostOf(a.Addr)},
			Addr:        a.Addr,
			DataPath:    a.DataPath,
			Keys:        []string{key},
			Features:    a.Features,
		}
		if cl.Underlay.On() {
			if err := admitToUnderlay(tx, n, a.Underlay, out); err != nil {
				return err
			}
		} else {
			n.Second = a.Second
			reachManagers(&tx.View, n.Addrs(), out.Managers)
		}
		return tx.Put(n)
	})
	if err != nil {
		return nil, err
	}
	return out, nil
}

// reachManagers replaces each manager's address with the address that the joining node must use to reach that
// manager.
func reachManagers(v *store.View, from api.NodeAddrs, managers []swarm.Peer) {
	for i, p := range managers {
		if n, ok := v.Nodes.Get(p.NodeID); ok && from.Avoids(n.Addrs().Addr) {
			managers[i].Addr = from.PortOf(n.Addrs()).String()
		}
	}
}

// checkTunnels rejects a joining node in three cases: it has no IP version in common with an existing node,
// it could not reach the cluster's only node, or it has specified an existing node's data path address by
// mistake.
func checkTunnels(v *store.View, a JoinRequest) error {
	joining := a.addrs()
	other := joining.DataPath
	for n := range v.Nodes.All() {
		at, err := netip.ParseAddr(n.DataPath)
		switch name := control.NodeName(v, n.ID); {
		case err != nil || !other.IsValid():
		case joining.Apart(n.Addrs()) && !at.IsLoopback() && !n.HasLeft():
			if other.Is4() {
				return needsIPv6(a, name, n.Status.State == swarm.NodeStateDown)
			}
			return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
				"this machine has only IPv6 (%s), and node %s has only IPv4 (%s): that node needs %s; "+
					"if this machine has an IPv4 address, specify it with --data-path-addr", other, name, at, api.NeedsIPv6))
		case at == other && a.usesDataPathByMistake(n):
			return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
				"--data-path-addr %s is the address of node %s: specify an IP address or an interface of this machine, or omit the flag", at, name))
		case v.Nodes.Len() == 1 && at.IsLoopback() && !other.IsLoopback():
			return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
				`node %s uses the loopback address %s, which other hosts cannot reach: run "shoal swarm init --force-new-cluster --advertise-addr ADDRESS" on that node, with an IP address that other hosts can reach`,
				name,
				at,
			))
		}
	}
	return nil
}

// needsIPv6 returns the error for a joining machine that offers only IPv4 when an existing node has only IPv6.
func needsIPv6(a JoinRequest, node string, down bool) error {
	todo := "give this machine an IPv6 address on the interface that has " + a.DataPath
	if a.ListensOnOne {
		todo = "leave out --listen-addr, or use 0.0.0.0"
	}
	if down {
		todo += fmt.Sprintf(`; if node %[1]s is permanently gone, run "shoal node rm %[1]s" on a manager instead`, node)
	}
	return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf("node %s has only IPv6, and this machine would use only IPv4: %s", node, todo))
}

// TokenRole returns the role that a node would get by joining with the given token. It does not modify the cluster.
func TokenRole(c *control.Control, text string) (swarm.NodeRole, error) {
	token, err := ca.ParseToken(text)
	if err != nil {
		return "", err
	}
	cl := c.Store.View().Cluster()
	if cl == nil {
		return "", control.ErrNoCluster
	}
	role, _, err := roleAndLabelsOf(token, cl, c.Now())
	return role, err
}

// roleOf returns the role that a join token grants. It rejects tokens that have been rotated or belong to
// another cluster.
func roleOf(t ca.Token, cl *api.Cluster) (swarm.NodeRole, error) {
	for role, held := range map[swarm.NodeRole]string{
		swarm.NodeRoleManager: cl.JoinTokens.Manager, swarm.NodeRoleWorker: cl.JoinTokens.Worker,
	} {
		own, err := ca.ParseToken(held)
		if err != nil {
			return "", fmt.Errorf("read the cluster's own join token: %w", err)
		}
		if t.Matches(own.Secret) {
			return role, nil
		}
	}
	return "", errdefs.ErrPermissionDenied.WithMessage(
		`a valid join token is necessary to join this cluster: this token is no longer valid: get the current token with "shoal swarm join-token" on a manager`,
	)
}

func managersOf(v *store.View) []swarm.Peer {
	var peers []swarm.Peer
	for n := range v.Nodes.All() {
		if n.Role == swarm.NodeRoleManager {
			peers = append(peers, swarm.Peer{NodeID: n.ID, Addr: n.Addr})
		}
	}
	return peers
}

// ManagersIPv6 returns the IPv6 address and TLS port of each manager that has an IPv6 address, keyed by node ID.
func ManagersIPv6(c *control.Control) map[string]netip.AddrPort {
	all := map[string]netip.AddrPort{}
	for n := range c.View().Nodes.All() {
		if n.Role != swarm.NodeRoleManager {
			continue
		}
		ports := append(n.OuterAddrs(), n.Addrs().Addr, n.Second.Addr)
		if i := slices.IndexFunc(ports, func(at netip.AddrPort) bool { return at.Addr().Is6() }); i >= 0 {
			all[n.ID] = ports[i]
		}
	}
	return all
}

// LeaveNode immediately marks a node that is leaving the cluster as DOWN, so that the node can be removed
// without waiting for its heartbeat to time out.
func LeaveNode(ctx context.Context, c *control.Control, nodeID string) error {
	return c.Update(ctx, func(tx *store.Tx) error {
		n, ok := tx.Nodes.Get(nodeID)
		if !ok {
			return nil
		}
		n = api.Clone(n)
		status := swarm.NodeStatus{State: swarm.NodeStateDown, Message: api.NodeLeft, Addr: n.Status.Addr}
		n.SetStatus(status, time.Now())
		n.SetReason(api.ReasonNodeLeft)
		n.Spec.Role, n.Role = swarm.NodeRoleWorker, swarm.NodeRoleWorker
		n.Keys = nil // The node deletes its keys when it leaves and will not come back with them.
		n.SetWireGuard(keysAfterLeave(n), time.Now())
		for _, g := range slices.Collect(tx.ContainerAttachments.By(store.ByNode, nodeID)) {
			if err := tx.Delete(api.KindContainerAttachment, g.ID); err != nil {
				return err
			}
		}
		return tx.Put(n)
	})
}

// checkReadsRanges refuses a node that could not read the ports of a service. Every node serves published ports.
func checkReadsRanges(v *store.View, version api.ClusterVersion) error {
	if version >= api.Version07 {
		return nil
	}
	for s := range v.Services.All() {
		if specs.NeedsRanges(&s.Spec) {
			const text = "a service has a range of ports that needs shoal %s: upgrade shoal on this machine before it joins"
			return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(text, api.Version07))
		}
	}
	return nil
}
