package session

import (
	"net/netip"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// names returns the networks on which a service's name can be resolved, with the service's aliases on each network.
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

// ownPorts returns the ports that a task publishes in host mode, only on its own node. Ports that are
// restricted to specific host IP addresses are returned in bound, and the other ports in open.
func ownPorts(t *api.Task, v *store.View) (open, bound []api.Port) {
	var addrs api.HostIPs
	if len(t.Status.PortStatus.Ports) > 0 {
		rev, ok := v.Revisions.Get(t.Revision)
		if !ok {
			return nil, nil // Without the task's revision, it is unknown on which host IP addresses the ports may be exposed.
		}
		addrs = api.HostIPsOf(rev.Spec.Labels)
	}
	for _, p := range t.Status.PortStatus.Ports {
		if p.PublishMode != swarm.PortConfigPublishModeHost {
			continue
		}
		port := api.Port{Protocol: string(p.Protocol), Target: uint16(p.TargetPort), Published: uint16(p.PublishedPort)}
		port.HostIPs = addrs.Of(port.Protocol, port.Published)
		if len(port.HostIPs) > 0 {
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
	if hostname := t.Data().Hostname; hostname != "" {
		out = append(out, hostname)
	}
	rev, ok := v.Revisions.Get(t.Revision)
	if !ok || rev.Spec.TaskTemplate.ContainerSpec == nil {
		return out
	}
	node, _ := v.Nodes.Get(t.NodeID)
	// The error can be ignored, because an invalid hostname template also prevents the task from starting.
	name, err := api.PlaceholdersOf(&rev.Spec, t, node).Hostname(rev.Spec.TaskTemplate.ContainerSpec.Hostname)
	if err == nil && name != "" {
		out = append(out, name)
	}
	return out
}

// serves reports whether a task may get new connections.
func serves(t *api.Task) bool {
	if t.Group != nil && t.Group.NoTraffic {
		return false
	}
	return t.Status.State == swarm.TaskStateRunning && !t.Unhealthy &&
		t.DesiredState == swarm.TaskStateRunning && len(t.Networks) > 0 && t.OneOff == nil
}

// mayHaveTraffic reports whether a task may send or receive network traffic. This is true until the task has
// exited, and already before it is reported as RUNNING, because its first packet can arrive before that
// status report.
func mayHaveTraffic(t *api.Task) bool {
	return t.NodeID != "" && !api.Terminal(t.Status.State)
}

// ownState returns the part of a node's desired state that is specific to that node, or nil if the node does
// not exist. State that is shared between nodes comes from the journal.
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
		s.LogLimits = c.LogLimits()
		s.PrivateSource = c.HasPrivateSource()
		s.GossipKeys, s.Trust, s.WireGuardFrom = c.GossipKeys, c.Trust(), c.WireGuardFrom
		s.TrustedProxies, s.ImageGC, s.ImageLimit, s.Console = c.TrustedProxies(), c.ImageGC(), c.ImageLimit(), c.Console()
		s.Addresses, s.Underlay = c.HeldAddresses(nodeID), c.Underlay
		s.TaskDefaults = c.Spec.TaskDefaults
		s.OfflineSecrets = c.OfflineSecrets()
	}
	for n := range v.Networks.All() {
		// Attachable networks are sent to every node, because any standalone container may be connected to
		// them at any time.
		if n.Spec.Ingress || n.Spec.Attachable && mayAttach(v, node, n, s.AddrPools) {
			s.Networks[n.ID] = n
		}
	}
	for t := range v.Tasks.By(store.ByNode, nodeID) {
		a := assignment(v, t, now)
		if a == nil {
			continue // Skip the task, because without its revision the node would not know what to run.
		}
		s.Tasks[t.ID] = a
		addFiles(s, v, a.Task, a.Revision)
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

// allowFromAnyClient is the empty allow-from value, which accepts all clients. Most tasks have this value, and they
// share one pointer because a cluster may have a million tasks.
var allowFromAnyClient = new("")

// assignment returns a task with all data that its node needs to run it, or nil if the task's revision is missing.
func assignment(v *store.View, t *api.Task, now tables) *api.Assignment {
	rev, ok := v.Revisions.Get(t.Revision)
	if !ok {
		return nil
	}
	t = withoutLastLines(t.ForNode())
	a := &api.Assignment{Task: t, Revision: rev, Draining: now.draining(t) || now.drainsWithOwner(v, t), Stay: v.Stays(t)}
	c := rev.Spec.TaskTemplate.ContainerSpec
	svc, ok := v.Services.Get(t.ServiceID)
	if ok {
		a.Scope = svc.Scope()
		if c != nil {
			// Look up the credentials for the revision's image, because the revision may be older than the
			// service's spec.
			a.RegistryAuth = secret.New(svc.RegistryAuthFor(c.Image))
		}
		a.AllowFrom = allowFromAnyClient
		if from := svc.Spec.Labels[api.AllowFromLabel]; from != "" {
			a.AllowFrom = &from
		}
	}
	if t.OneOff != nil && t.OneOff.Scope != nil {
		a.Scope = t.OneOff.Scope
	}
	if c != nil && !api.Terminal(t.Status.State) {
		a.ClusterAuth, a.MountAuths = secret.New(v.RegistryAuth(c.Image)), mountAuths(v, svc, &rev.Spec)
		a.PullLimit = v.ImageLimit(t.NodeID, &rev.Spec, !ok || svc.HasGuardedImages(t))
		a.Data = dataLocation(v, t, rev)
		a.UnfollowedVolumes = unfollowedVolumes(v, t, rev)
	}
	return a
}

// PullAssignment returns what a node needs to pull the image of a service's revision before it has a task.
func PullAssignment(v *store.View, svc *api.Service, rev *api.Revision, nodeID string) *api.Assignment {
	image := rev.Spec.TaskTemplate.ContainerSpec.Image
	t := &api.Task{ServiceID: svc.ID, Revision: rev.ID, NodeID: nodeID}
	// The rest of the spec may contain passwords, which the node does not need yet.
	onlyImage := &api.Revision{Meta: rev.Meta, ServiceID: svc.ID, Images: rev.Images}
	onlyImage.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: image}
	return &api.Assignment{
		Task:         t,
		Revision:     onlyImage,
		RegistryAuth: secret.New(svc.RegistryAuthFor(image)),
		ClusterAuth:  secret.New(v.RegistryAuth(image)),
		PullLimit:    v.ImageLimit(nodeID, &rev.Spec, svc.HasGuardedImages(t)),
	}
}

// mountAuths returns the credentials for the images of mounts and lifecycle hooks. svc is nil if the service
// was removed.
func mountAuths(v *store.View, svc *api.Service, spec *swarm.ServiceSpec) (out map[string][]secret.Value) {
	for _, image := range api.ExtraImages(spec) {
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

// mayAttach reports whether a node can attach containers to a network, or already has containers attached to
// it. If another Docker network on the node uses the same IP addresses, the node must not get a route to this
// network.
func mayAttach(v *store.View, node *api.Node, n *api.Network, pools []netip.Prefix) bool {
	if n.NodeLocal() {
		return true
	}
	if _, out := node.ConflictingRange(n, pools); !out {
		return true
	}
	for g := range v.ContainerAttachments.By(store.ByNetwork, n.ID) {
		if g.NodeID == node.ID {
			return true
		}
	}
	return false
}
