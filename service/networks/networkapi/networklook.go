package networkapi

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// List returns the cluster's networks that match the filters.
func List(c *control.Control, f filters.Args) ([]network.Summary, error) {
	v := c.Visible()
	return ListNetworks(slices.Collect(v.Networks.All()), f, func(n *api.Network) bool { return isUsed(v, n) })
}

// ListNetworks returns the networks that match the filters, converted to the Docker Engine API type. used
// reports whether anything is attached to a network.
func ListNetworks(networks []*api.Network, f filters.Args, used func(*api.Network) bool) ([]network.Summary, error) {
	if err := control.CheckFilters(f, "driver", "type", "name", "id", "label", "scope", "dangling"); err != nil {
		return nil, err
	}
	dangling, err := f.GetBoolOrDefault("dangling", false)
	if err != nil {
		return nil, control.Invalid("%v", err)
	}
	list := []network.Summary{}
	for _, n := range networks {
		if f.ExactMatch("driver", n.Driver()) && f.ExactMatch("scope", scopeSwarm) && f.ExactMatch("type", "custom") &&
			f.Match("name", n.Spec.Name) && f.Match("id", n.ID) && f.MatchKVList("label", n.Spec.Labels) &&
			(!f.Contains("dangling") || dangling != used(n)) {
			list = append(list, Resource(n))
		}
	}
	return list, nil
}

// Get returns a network by ID, name or ID prefix. If verbose is true, the result includes the services on the
// network and their tasks.
func Get(c *control.Control, ref string, verbose bool) (network.Inspect, error) {
	v := c.Visible()
	n, err := control.FindNetwork(v, ref)
	if err != nil {
		return network.Inspect{}, err
	}
	out := Resource(n)
	out.Peers = networkPeers(v, n)
	if verbose {
		out.Services = networkServices(v, n)
	}
	return out, nil
}

// networkPeers returns the nodes that have tasks or containers on a network.
func networkPeers(v *store.View, n *api.Network) []network.PeerInfo {
	has := map[string]bool{}
	for t := range v.Tasks.By(store.ByNetwork, n.ID) {
		has[t.NodeID] = has[t.NodeID] || !api.Terminal(t.Status.State)
	}
	for g := range v.ContainerAttachments.By(store.ByNetwork, n.ID) {
		has[g.NodeID] = true
	}
	var peers []network.PeerInfo
	for id, here := range has {
		if node, ok := v.Nodes.Get(id); ok && here {
			peers = append(peers, network.PeerInfo{Name: node.Description.Hostname, IP: node.DataPath})
		}
	}
	slices.SortFunc(peers, func(a, b network.PeerInfo) int { return cmp.Or(cmp.Compare(a.Name, b.Name), cmp.Compare(a.IP, b.IP)) })
	return peers
}

// networkServices returns the virtual IP, ports and tasks of each service on a network.
func networkServices(v *store.View, n *api.Network) map[string]network.ServiceInfo {
	out := map[string]network.ServiceInfo{}
	for t := range v.Tasks.By(store.ByNetwork, n.ID) {
		s, ok := v.Services.Get(t.ServiceID)
		if !ok || t.Status.State != swarm.TaskStateRunning {
			continue
		}
		info, ok := out[s.Spec.Name]
		if !ok {
			info = network.ServiceInfo{VIP: vipOn(s, n.ID), Ports: []string{}}
			for _, p := range s.Endpoint.Ports {
				if n.Spec.Ingress && p.PublishMode == swarm.PortConfigPublishModeIngress {
					info.Ports = append(info.Ports, fmt.Sprintf("Target: %d, Publish: %d", p.TargetPort, p.PublishedPort))
				}
			}
		}
		info.Tasks = append(info.Tasks, networkTask(v, t, n.ID))
		out[s.Spec.Name] = info
	}
	for _, info := range out {
		slices.SortFunc(info.Tasks, func(a, b network.Task) int { return cmp.Compare(a.Name, b.Name) })
	}
	return out
}

func vipOn(s *api.Service, networkID string) string {
	for _, vip := range s.Endpoint.VirtualIPs {
		if vip.NetworkID == networkID {
			addr, _, _ := strings.Cut(vip.Addr, "/")
			return addr
		}
	}
	return ""
}

func networkTask(v *store.View, t *api.Task, networkID string) network.Task {
	out := network.Task{Name: control.TaskName(v, t), Info: map[string]string{}}
	if node, ok := v.Nodes.Get(t.NodeID); ok {
		out.Info["Host IP"] = node.DataPath
	}
	for _, at := range t.Networks {
		if at.NetworkID == networkID {
			out.EndpointIP = at.Addr.Addr().String()
		}
	}
	return out
}
