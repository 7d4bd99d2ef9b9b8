package httpapi

import (
	"fmt"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"shoal/internal/api"
)

// candidate is a network that a client may refer to.
type candidate struct {
	id, name string
	cluster  bool
	engineID string // of the engine's counterpart of a cluster network; "" if there is none
	// otherIDs are those of earlier counterparts, on which containers are that had started before the
	// network got IPv6.
	otherIDs []string

	engineName string
	attachable bool
	overlay    bool // the cluster's DNS servers answer on it
}

// labelNetwork is the label on the engine's counterpart of a cluster network.
const labelNetwork = "com.shoal.network.id"

// engineNetwork contains the needed fields of a network of the local engine.
type engineNetwork struct {
	ID         string `json:"Id"`
	Name       string
	Labels     map[string]string
	EnableIPv6 bool
	ConfigOnly bool
	Created    time.Time
}

// candidates combines the networks of engine and cluster. The engine's counterpart of a
// cluster network is not listed separately.
func candidates(local []engineNetwork, cluster []*api.Network) []candidate {
	var all []candidate
	parts, others := map[string]engineNetwork{}, map[string][]string{}
	known := map[string]bool{}
	for _, n := range cluster {
		known[n.ID] = true
	}
	for _, n := range local {
		if id := n.Labels[labelNetwork]; known[id] {
			if first, there := parts[id]; there && first.EnableIPv6 {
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

// Scopes that a client may ask for.
const (
	scopeSwarm = "swarm"
	scopeLocal = "local"
)

// pick finds the network that a client refers to, as Docker does: by ID, then by name,
// then by a prefix of the ID.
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
