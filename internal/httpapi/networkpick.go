package httpapi

import (
	"fmt"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// candidate is a cluster network or local engine network that a client's network reference may match.
type candidate struct {
	id, name string
	cluster  bool
	engineID string // the ID of the local engine network that backs a cluster network; "" if this node has none
	// otherIDs lists the IDs of older engine networks that back the same cluster network. They hold
	// containers that started before IPv6 was enabled or disabled on the network.
	otherIDs []string

	engineName string
	attachable bool
	overlay    bool // true for an overlay network, on which the cluster's DNS servers answer
}

// labelNetwork is the label that marks a local engine network as backing a cluster network. Its value is the
// cluster network's ID.
const labelNetwork = "com.shoal.network.id"

// labelCluster is the label of such an engine network that has the cluster's ID.
const labelCluster = "com.shoal.cluster.id"

// engineNetwork holds the fields of a local Docker engine network that this package needs.
type engineNetwork struct {
	ID         string `json:"Id"`
	Name       string
	Labels     map[string]string
	EnableIPv6 bool
	ConfigOnly bool
	Created    time.Time
}

// candidates merges the networks of the local Docker engine with the cluster's networks. An engine network
// that backs a cluster network is not listed separately.
func candidates(local []engineNetwork, cluster []*api.Network) []candidate {
	var all []candidate
	parts, others := map[string]engineNetwork{}, map[string][]string{}
	known, lostIPv6 := map[string]bool{}, map[string]bool{}
	for _, n := range cluster {
		known[n.ID], lostIPv6[n.ID] = true, n.FormerIPv6.IsValid()
	}
	for _, n := range local {
		if id := n.Labels[labelNetwork]; known[id] {
			if first, there := parts[id]; there && first.EnableIPv6 != lostIPv6[id] {
				others[id] = append(others[id], n.ID)
				continue
			} else if there {
				others[id] = append(others[id], first.ID)
			}
			parts[id] = n
		} else {
			all = append(all, candidate{id: n.ID, name: n.Name})
		}
	}
	for _, n := range cluster {
		all = append(all, candidate{
			id: n.ID, name: n.Spec.Name, cluster: true, attachable: n.Spec.Attachable, overlay: !n.NodeLocal(),
			engineID: parts[n.ID].ID, engineName: parts[n.ID].Name, otherIDs: others[n.ID],
		})
	}
	return all
}

// These are the network scopes that a client can request.
const (
	scopeSwarm = "swarm"
	scopeLocal = "local"
)

// pick finds the network that a client refers to. Like Docker, it matches by ID first, then by name, and then
// by ID prefix.
func pick(ref, scope string, all []candidate) (candidate, error) {
	var named, begun []candidate
	for _, c := range all {
		switch {
		case scope == scopeSwarm && !c.cluster, scope == scopeLocal && c.cluster:
		case c.id == ref || c.engineID == ref && ref != "":
			return c, nil
		case c.name == ref:
			named = append(named, c)
		case ref != "" && (strings.HasPrefix(c.id, ref) || strings.HasPrefix(c.engineID, ref)):
			begun = append(begun, c)
		}
	}
	switch {
	case len(named) == 1:
		return named[0], nil
	case len(named) > 1:
		return candidate{}, invalid("network %s is ambiguous (%d matches found on name)", ref, len(named))
	case len(begun) == 1:
		return begun[0], nil
	case len(begun) > 1:
		return candidate{}, invalid("network %s is ambiguous (%d matches found based on ID prefix)", ref, len(begun))
	}
	return candidate{}, networkNotFound(ref)
}

func networkNotFound(ref string) error {
	return errdefs.ErrNotFound.WithMessage(fmt.Sprintf("network %s not found", ref))
}
