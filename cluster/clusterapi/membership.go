package clusterapi

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/ca"
	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/internal/secret"
)

// JoinRequest is what a new node sends to join the cluster.
type JoinRequest struct {
	Token        secret.Value
	Request      []byte     // certificate signing request, PEM
	Addr         string     // host:port of its TLS port, as other nodes reach it
	DataPath     string     // address that tunnels to it end at
	Second       api.Second `json:",omitzero"`
	ListensOnOne bool       `json:",omitempty"` // its listen address is one address, so it has no Second
	// LacksDataPath is set if none of its interfaces has DataPath: NAT leads there, or it is a mistake.
	LacksDataPath bool `json:",omitempty"`
	Availability  swarm.NodeAvailability
	Description   swarm.NodeDescription
	Features      []api.Feature `json:",omitempty"` // none: its release is an earlier one
	Underlay      *UnderlayJoin `json:",omitempty"`
}

func (a JoinRequest) addrs() api.NodeAddrs { return api.ParseNodeAddrs(a.Addr, a.DataPath, a.Second) }

// mistakes reports whether the data path address that a machine has in common with a node cannot be its own.
// A reinstalled machine, or one at another site, has it on an interface or advertises it, too.
func (a JoinRequest) mistakes(n *api.Node) bool {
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
	Lock         api.Lock           // only for managers
	Underlay     *UnderlayAdmission `json:",omitempty"`
}

// Admit adds a node to the cluster, in the role that its token is for.
func Admit(ctx context.Context, c *control.Control, a JoinRequest) (*NodeCredentials, error) {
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
		role, labels, err := termsOf(token, cl, c.Now())
		if err != nil {
			return err
		}
		tx.Check(cl) // a token rotated in the meantime must not be accepted
		if !cl.Underlay.On() {
			err = checkTunnels(&tx.View, a)
		} else if a.Underlay == nil {
			out, err = offerUnderlay(cl, a)
			return err
		}
		if err != nil {
			return err
		}
		if role == swarm.NodeRoleManager {
			if err := control.LabelsKnownTo(&tx.View, a.Features, "the shoal of this machine does not know: upgrade it before it joins as a manager"); err != nil {
				return err
			}
		}
		if out, err = admission(c, tx, cl, a.Request, nodeID, role); err != nil {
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

// reachManagers replaces the addresses of managers by those that a new node uses.
func reachManagers(v *store.View, from api.NodeAddrs, managers []swarm.Peer) {
	for i, p := range managers {
		if n, ok := v.Nodes.Get(p.NodeID); ok && from.Avoids(n.Addrs().Addr) {
			managers[i].Addr = from.PortOf(n.Addrs()).String()
		}
	}
}

// checkTunnels rejects a node that has no IP version in common with a member, that could not reach the
// only one, or that names a member's data path address by mistake.
func checkTunnels(v *store.View, a JoinRequest) error {
	joining := a.addrs()
	other := joining.DataPath
	if other.Is6() && len(a.Features) == 0 {
		return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
			"this machine has IPv6 alone (%s), and its release of shoal has no tunnels over IPv6: upgrade it first", other))
	}
	for n := range v.Nodes.All() {
		at, err := netip.ParseAddr(n.DataPath)
		switch name := control.NodeName(v, n.ID); {
		case err != nil || !other.IsValid():
		case joining.Apart(n.Addrs()) && !at.IsLoopback() && n.Status.Message != control.NodeLeft:
			if other.Is4() {
				return needsIPv6(a, name, n.Status.State == swarm.NodeStateDown)
			}
			return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
				"this machine has IPv6 alone (%s), and node %s IPv4 alone (%s): that node needs %s; if this machine has an IPv4 address, name it (--data-path-addr)", other, name, at, api.NeedsIPv6))
		case at == other && a.mistakes(n):
			return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
				"--data-path-addr %s is that of node %s: name an address or an interface of this machine, or leave the flag out", at, name))
		case v.Nodes.Len() == 1 && at.IsLoopback() && !other.IsLoopback():
			return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
				`node %s has address %s, where no other host reaches it: run "shoal swarm init --force-new-cluster --advertise-addr ADDRESS" there, with an address of its network`,
				name, at))
		}
	}
	return nil
}

// needsIPv6 returns the refusal of a machine that offers only IPv4, where a node has IPv6 alone.
func needsIPv6(a JoinRequest, node string, down bool) error {
	todo := "give it an IPv6 address on the interface of " + a.DataPath
	switch {
	case len(a.Features) == 0:
		todo = "upgrade its shoal"
	case a.ListensOnOne:
		todo = "leave out --listen-addr, or use 0.0.0.0"
	}
	if down {
		todo += fmt.Sprintf(`; if %[1]s is gone for good, run "shoal node rm %[1]s" on a manager instead`, node)
	}
	return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf("node %s has IPv6 alone, and this machine would use only IPv4: %s", node, todo))
}

// TokenRole returns the role that nodes with a join token get, and changes nothing.
func TokenRole(c *control.Control, text string) (swarm.NodeRole, error) {
	token, err := ca.ParseToken(text)
	if err != nil {
		return "", err
	}
	cl := c.Store.View().Cluster()
	if cl == nil {
		return "", control.ErrNoCluster
	}
	role, _, err := termsOf(token, cl, c.Now())
	return role, err
}

// roleOf returns the role that a token is for. It rejects tokens that were rotated or
// belong to another cluster.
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
	return "", errdefs.ErrPermissionDenied.WithMessage(`a valid join token is necessary to join this cluster: this one is not valid any more: get the current one with "shoal swarm join-token" on a manager`)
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

// ManagersIPv6 returns the TLS ports in IPv6 of the managers that have one, by node ID.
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

// LeaveNode marks a node that leaves as DOWN at once, without waiting for its heartbeat
// to time out, so that it can be removed.
func LeaveNode(ctx context.Context, c *control.Control, nodeID string) error {
	return c.Update(ctx, func(tx *store.Tx) error {
		n, ok := tx.Nodes.Get(nodeID)
		if !ok {
			return nil
		}
		n = api.Clone(n)
		n.SetStatus(swarm.NodeStatus{State: swarm.NodeStateDown, Message: control.NodeLeft, Addr: n.Status.Addr}, time.Now())
		n.Spec.Role, n.Role = swarm.NodeRoleWorker, swarm.NodeRoleWorker
		n.Keys = nil // the node deletes them and will not return
		n.SetWireGuard(keysAfterLeave(n), time.Now())
		for _, g := range slices.Collect(tx.ContainerAttachments.By(store.ByNode, nodeID)) {
			if err := tx.Delete(api.KindContainerAttachment, g.ID); err != nil {
				return err
			}
		}
		return tx.Put(n)
	})
}
