// Package networkapi implements the network operations of the cluster API.
package networkapi

import (
	"context"
	"fmt"
	"net/netip"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/orchestrator"
)

// Create creates a cluster network and returns its ID. If the request has no subnet, a subnet is allocated
// from the cluster's address pools.
func Create(ctx context.Context, c *control.Control, req network.CreateRequest) (id string, err error) {
	err = c.Update(ctx, func(tx *store.Tx) error {
		id, err = Put(tx, req)
		return err
	})
	if err != nil {
		return "", err
	}
	return id, nil
}

// Put creates a network within a store transaction and returns its ID.
func Put(tx *store.Tx, req network.CreateRequest) (id string, err error) {
	spec, err := NetworkSpec(req)
	if err != nil {
		return "", err
	}
	if err := checkNetworkLabel(&spec); err != nil {
		return "", err
	}
	if _, taken := tx.Networks.One(store.ByName, spec.Name); taken {
		return "", errdefs.ErrAlreadyExists.WithMessage(fmt.Sprintf("network with name %s already exists", spec.Name))
	}
	if n := (&api.Network{Meta: api.Meta{ID: api.NewID()}, Spec: spec}); n.NodeLocal() {
		if err := checkNodeLocal(&tx.View, &spec); err != nil {
			return "", err
		}
		return n.ID, tx.Put(n)
	}
	wanted, err := WantedSubnets(req.IPAM)
	if err != nil {
		return "", err
	}
	if n := tx.Ingress(); n != nil && spec.Ingress {
		return "", errdefs.ErrAlreadyExists.WithMessage(fmt.Sprintf("ingress network (%s) is already present", n.ID))
	}
	n := &api.Network{Meta: api.Meta{ID: api.NewID()}, Spec: spec, VNI: freeVNI(&tx.View)}
	if spec.Ingress {
		n.VNI = IngressVNI
	}
	if n.IPv6, err = chooseIPv6(tx, req); err != nil {
		return "", err
	}
	markIPv6(n, tx.Cluster())
	if n.Subnets, err = subnets(tx, wanted); err != nil {
		return "", err
	}
	return n.ID, tx.Put(n)
}

// subnets checks that the requested subnets are free. If no subnet was requested, it allocates one from the
// cluster's address pools.
func subnets(tx *store.Tx, wanted []api.Subnet) ([]api.Subnet, error) {
	if len(wanted) == 0 {
		c := tx.Cluster()
		if c == nil {
			return nil, errdefs.ErrUnavailable.WithMessage("the cluster state is not initialized yet")
		}
		s, err := orchestrator.AllocateSubnet(&tx.View, c.Pools())
		if err != nil {
			return nil, errdefs.ErrFailedPrecondition.WithMessage(err.Error())
		}
		return []api.Subnet{s}, orchestrator.RecordSubnet(tx, s.Prefix)
	}
	for _, w := range wanted {
		if host, addr := hostIn(&tx.View, w.Prefix); host != "" {
			return nil, control.Invalid("subnet %s contains the IP address of node %s (%s), which the other nodes could then no "+
				"longer reach: choose a subnet that no host uses",
				w.Prefix, host, addr)
		}
		if err := checkRanges(&tx.View, w.Prefix); err != nil {
			return nil, err
		}
		for _, o := range orchestrator.TakenSubnets(&tx.View) {
			if o.Prefix.Overlaps(w.Prefix) {
				return nil, overlapping(w.Prefix, o)
			}
		}
	}
	return wanted, orchestrator.RecordSubnet(tx, netip.Prefix{})
}

func overlapping(p netip.Prefix, o orchestrator.TakenSubnet) error {
	return errdefs.ErrPermissionDenied.WithMessage(fmt.Sprintf(
		"invalid pool request: Pool overlaps with other one on this address space: subnet %s overlaps %s of %s", p, o.Prefix, o.Owner))
}

// hostIn returns the hostname and IP address of a node whose address is in the given subnet. The hostname is
// "" if there is no such node.
func hostIn(v *store.View, p netip.Prefix) (host string, addr netip.Addr) {
	for n := range v.Nodes.All() {
		at, _ := netip.ParseAddrPort(n.Addr)
		way, _ := netip.ParseAddr(n.DataPath)
		all := []netip.Addr{at.Addr(), way}
		for _, e := range n.Underlay.Endpoints {
			all = append(all, e.Addr())
		}
		for _, a := range all {
			if a.IsValid() && p.Contains(a.Unmap()) {
				return n.Description.Hostname, a.Unmap()
			}
		}
	}
	return "", netip.Addr{}
}

// freeVNI returns the lowest VXLAN ID that no network uses. The ID is only for display, because a single
// tunnel carries all networks.
func freeVNI(v *store.View) uint32 {
	taken := map[uint32]bool{}
	for n := range v.Networks.All() {
		taken[n.VNI] = true
	}
	vni := uint32(IngressVNI + 1)
	for taken[vni] {
		vni++
	}
	return vni
}

// Remove removes an unused network.
func Remove(ctx context.Context, c *control.Control, ref string) error {
	return c.Update(ctx, func(tx *store.Tx) error {
		n, err := control.FindNetwork(c.Sees(&tx.View), ref)
		if err != nil {
			return err
		}
		if kind, user := networkUser(&tx.View, n); user != "" {
			if n.Spec.Ingress {
				return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf("ingress network cannot be removed because %s depends on it", user))
			}
			err := errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf("network %s is in use by %s", n.Spec.Name, user))
			return api.WithReason(err, api.Reason{Code: api.ReasonNetworkInUse, Kind: kind})
		}
		return tx.Delete(api.KindNetwork, n.ID)
	})
}

// networkUser describes a service, task or container that uses the network, or returns "" if the network is
// unused. Tasks that are stopping or whose service was removed do not count, although they keep their IP
// addresses until they exit.
func networkUser(v *store.View, n *api.Network) (kind api.Kind, user string) {
	for s := range v.Services.All() {
		if n.Spec.Ingress && (api.PublishesIngress(&s.Spec) || s.Spec.Labels[api.HTTPLabel] != "") ||
			slices.ContainsFunc(s.Spec.TaskTemplate.Networks, func(a swarm.NetworkAttachmentConfig) bool { return a.Target == n.ID }) {
			return api.KindService, "service " + s.Spec.Name
		}
	}
	for t := range v.Tasks.By(store.ByNetwork, n.ID) {
		if _, ok := v.Services.Get(t.ServiceID); ok && !api.Terminal(t.Status.State) && !api.Before(swarm.TaskStateRunning, t.DesiredState) {
			return api.KindTask, "task " + control.TaskName(v, t)
		}
	}
	for g := range v.ContainerAttachments.By(store.ByNetwork, n.ID) {
		if node, ok := v.Nodes.Get(g.NodeID); ok {
			return api.KindContainerAttachment, "a container on node " + node.Description.Hostname
		}
	}
	return "", ""
}

func isUsed(v *store.View, n *api.Network) bool {
	kind, _ := networkUser(v, n)
	return kind != ""
}
