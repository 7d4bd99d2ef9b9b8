package session

import (
	"net/netip"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/secret"
)

// names returns the networks on which a service has its name, with its aliases
// there.
func names(s *api.Service, v *store.View) (out []api.ServiceNames) {
	for _, c := range s.Spec.TaskTemplate.Networks {
		n, ok := v.Networks.Get(c.Target)
		if !ok {
			if n, ok = v.Networks.One(store.ByName, c.Target); !ok {
				continue
			}
		}
		if !n.Spec.Ingress && !n.NodeLocal() && !slices.ContainsFunc(out, func(o api.ServiceNames) bool { return o.NetworkID == n.ID }) {
			out = append(out, api.ServiceNames{NetworkID: n.ID, Aliases: c.Aliases})
		}
	}
	return out
}

// ownPorts returns the ports that a task publishes only on its own node. bound are those that are open
// only on some addresses there.
func ownPorts(t *api.Task, v *store.View) (open, bound []api.Port) {
	var addrs api.HostIPs
	if len(t.Status.PortStatus.Ports) > 0 {
		rev, ok := v.Revisions.Get(t.Revision)
		if !ok {
			return nil, nil // it is unknown to whom they may be open
		}
		addrs = api.HostIPsOf(rev.Spec.Labels)
	}
	for _, p := range t.Status.PortStatus.Ports {
		if p.PublishMode != swarm.PortConfigPublishModeHost {
			continue
		}
		port := api.Port{Protocol: string(p.Protocol), Target: uint16(p.TargetPort), Published: uint16(p.PublishedPort)}
		if port.HostIPs = addrs.Of(port.Protocol, port.Published); len(port.HostIPs) > 0 {
			bound = append(bound, port)
		} else {
			open = append(open, port)
		}
	}
	return open, bound
}

// shortID is the length of a short container ID, which is also the container's
// default hostname.
const shortID = 12

// hosts returns the host names of a task's container.
func hosts(t *api.Task, v *store.View) (out []string) {
	if c := t.Status.ContainerStatus; c != nil && len(c.ContainerID) >= shortID {
		out = append(out, c.ContainerID[:shortID])
	}
	rev, ok := v.Revisions.Get(t.Revision)
	if !ok || rev.Spec.TaskTemplate.ContainerSpec == nil {
		return out
	}
	node, _ := v.Nodes.Get(t.NodeID)
	// An invalid template also keeps the task from starting.
	name, err := api.PlaceholdersOf(&rev.Spec, t, node).Hostname(rev.Spec.TaskTemplate.ContainerSpec.Hostname)
	if err == nil && name != "" {
		out = append(out, name)
	}
	return out
}

// serves reports whether a task may get new connections.
func serves(t *api.Task) bool {
	return t.Status.State == swarm.TaskStateRunning && !t.Unhealthy &&
		t.DesiredState == swarm.TaskStateRunning && len(t.Networks) > 0 && t.OneOff == nil
}

// mayHaveTraffic reports whether a task may send or receive. That begins before it
// is reported RUNNING, because its first packet is faster than the report, and
// lasts until it has ended.
func mayHaveTraffic(t *api.Task) bool {
	return t.NodeID != "" && !api.Terminal(t.Status.State)
}

// ownState returns the desired state of one node without what it shares with others,
// which the journal has; nil if there is no such node.
func ownState(v *store.View, nodeID string, now tables) *api.NodeState {
	node, ok := v.Nodes.Get(nodeID)
	if !ok {
		return nil
	}
	s := &api.NodeState{
		Index:    v.Index,
		Node:     node,
		Tasks:    map[string]*api.Assignment{},
		Networks: map[string]*api.Network{},
		Files:    map[string]*api.File{},
		Pieces:   map[string]*api.Chunk{},
	}
	if c := v.Cluster(); c != nil {
		s.ClusterID, s.DataPathPort, s.AddrPools = c.ID, c.DataPathPort, c.Pools()
		s.GossipKeys, s.Trust, s.WireGuardFrom = c.GossipKeys, c.Trust(), c.WireGuardFrom
		s.TrustedProxies, s.ImageGC, s.ImageLimit, s.Console = c.TrustedProxies(), c.ImageGC(), c.ImageLimit(), c.Console()
		s.Addresses, s.Underlay = c.HeldAddresses(nodeID), c.Underlay
	}
	for n := range v.Networks.All() {
		// Attachable networks are on every node: any container may be connected to
		// them at any time.
		if n.Spec.Ingress || n.Spec.Attachable && mayAttach(v, node, n, s.AddrPools) {
			s.Networks[n.ID] = n
		}
	}
	for t := range v.Tasks.By(store.ByNode, nodeID) {
		a := assignment(v, t, now)
		if a == nil {
			continue // without its revision it is unknown what to run
		}
		s.Tasks[t.ID] = a
		addFiles(s, v, t, a.Revision)
		for _, at := range t.Networks {
			if n, ok := v.Networks.Get(at.NetworkID); ok {
				s.Networks[n.ID] = n
			}
		}
		for _, n := range api.NodeLocalNetworks(&a.Revision.Spec.TaskTemplate, v.Networks.Get) {
			s.Networks[n.ID] = n
		}
	}
	return s
}

// anybody is what most tasks accept. They share it, as a cluster may have a million.
var anybody = new("")

// assignment returns a task as its node needs it; nil if its revision is missing.
func assignment(v *store.View, t *api.Task, now tables) *api.Assignment {
	rev, ok := v.Revisions.Get(t.Revision)
	if !ok {
		return nil
	}
	a := &api.Assignment{Task: t, Revision: rev, Draining: now.draining(t), Stay: v.Stays(t)}
	c := rev.Spec.TaskTemplate.ContainerSpec
	svc, ok := v.Services.Get(t.ServiceID)
	if ok {
		a.Scope = svc.Scope()
		if c != nil {
			a.RegistryAuth = secret.New(svc.RegistryAuthFor(c.Image)) // the revision may be older than the service's spec
		}
		a.AllowFrom = anybody
		if from := svc.Spec.Labels[api.AllowFromLabel]; from != "" {
			a.AllowFrom = &from
		}
	}
	if t.OneOff != nil && t.OneOff.Scope != nil {
		a.Scope = t.OneOff.Scope
	}
	if c != nil && !api.Terminal(t.Status.State) {
		a.ClusterAuth, a.MountAuths = secret.New(v.RegistryAuth(c.Image)), mountAuths(v, svc, c)
		a.PullLimit = v.ImageLimit(t.NodeID, &rev.Spec, !ok || svc.HasGuardedImages(t))
	}
	return a
}

// mountAuths returns the credentials for the images that a container mounts. svc is nil if the service
// was removed.
func mountAuths(v *store.View, svc *api.Service, c *swarm.ContainerSpec) (out map[string][]secret.Value) {
	for _, image := range api.MountedImages(c) {
		given := ""
		if svc != nil {
			given = svc.RegistryAuthFor(image)
		}
		if auths := v.RegistryAuths(image, given); auths != nil {
			if out == nil {
				out = map[string][]secret.Value{}
			}
			out[api.ImageHost(image)] = secret.NewAll(auths)
		}
	}
	return out
}

// mayAttach reports whether a node can have containers on a network, or has some.
// If other networks of its engine use the same addresses, the node must have no
// route to the network.
func mayAttach(v *store.View, node *api.Node, n *api.Network, pools []netip.Prefix) bool {
	if n.NodeLocal() {
		return true
	}
	if _, out := node.KeepsOut(n, pools); !out {
		return true
	}
	for g := range v.ContainerAttachments.By(store.ByNetwork, n.ID) {
		if g.NodeID == node.ID {
			return true
		}
	}
	return false
}
