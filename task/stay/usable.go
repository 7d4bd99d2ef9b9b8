package stay

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// A saved state has no age limit, because a rebooted node may not know the time. The managers may have replaced any task
// without api.StayLabel since, and given its IP addresses to another service.

const notOnDisk = `is not on this node's disk; when the quorum is back, ` +
	`"shoal swarm update --offline-secrets" lets workers save it for the next reboot`

// whyUnsafe says why a task must not start without the managers, or returns "".
func whyUnsafe(a *api.Assignment) string {
	policy := a.Revision.Spec.TaskTemplate.RestartPolicy
	switch {
	case policy != nil && policy.Condition == swarm.RestartPolicyConditionNone:
		return "its restart condition is none"
	case api.NeedsLease(&a.Revision.Spec):
		return "it is an exclusive task"
	case a.DataMayFailOver():
		return "its data may have failed over to another node"
	}
	return ""
}

// whyHeld says why a saved task does not start without the managers, or returns "".
func whyHeld(saved *api.NodeState, a *api.Assignment) string {
	if why := whyUnsafe(a); why != "" {
		return why
	}
	for _, r := range mountedSecrets(a) {
		if saved.Files[r.SecretID] == nil {
			return "its secret " + r.SecretName + " " + notOnDisk
		}
	}
	if sidecar := a.Task.Sidecar; sidecar != nil {
		if owner := saved.Tasks[sidecar.Owner]; owner != nil && whyHeld(saved, owner) != "" {
			return "it is a sidecar of " + owner.Revision.Spec.Name + ", which does not start"
		}
	}
	return ""
}

// heldTasks returns the reason for each saved task that does not start without the managers, by task ID.
func heldTasks(saved *api.NodeState) map[string]string {
	held := map[string]string{}
	for id, a := range saved.Tasks {
		if why := whyHeld(saved, a); why != "" {
			held[id] = why
		}
	}
	return held
}

// Staying returns the part of a saved state that the managers do not change while the node is down: the tasks with
// api.StayLabel, on this node and on others.
func Staying(saved *api.NodeState) *api.NodeState { return usable(saved, nil) }

// usable returns a saved state with only the tasks that have api.StayLabel or are confirmed.
func usable(saved *api.NodeState, confirmed map[string]bool) *api.NodeState {
	out := api.Clone(saved)
	out.Tasks = map[string]*api.Assignment{}
	out.Endpoints = map[string]*api.Endpoint{}
	out.Remotes = map[string]*api.Remote{}
	addRemote := func(id string) {
		if r := saved.Remotes[id]; r != nil {
			r = api.Clone(r)
			r.Networks = reachable(saved, r.Networks)
			out.Remotes[id] = r
		}
	}
	for id, a := range saved.Tasks {
		if a.Stay || confirmed[id] {
			out.Tasks[id] = a
		}
	}
	for id := range confirmed {
		addRemote(id)
	}
	for id, e := range saved.Endpoints {
		kept := api.Clone(e)
		kept.Backends, kept.Starting = nil, nil
		kept.Recovery = api.RecoveryNone
		for _, b := range e.Backends {
			if !b.Stay && !confirmed[b.TaskID] {
				continue
			}
			if b.NodeID != saved.Node.ID {
				b.Networks = reachable(saved, b.Networks)
			}
			addRemote(b.TaskID)
			kept.Backends = append(kept.Backends, b)
		}
		out.Endpoints[id] = kept
	}
	return out
}

// reachable returns the IP addresses of a task on another node, except for addresses on encrypted networks.
// After a reboot this node has a new encryption key, which only the managers could distribute to the other
// nodes. If the nodes are connected by a WireGuard network, all addresses are returned, because the WireGuard
// key is stored on disk.
func reachable(s *api.NodeState, all []api.Attachment) []api.Attachment {
	if s.Node.Underlay.Addr.IsValid() {
		return all
	}
	return slices.DeleteFunc(slices.Clone(all), func(at api.Attachment) bool {
		n := s.Networks[at.NetworkID]
		return n != nil && n.Encrypted()
	})
}
