package session

import (
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// drainsWithOwner reports whether a sidecar's task that must stop may still get new connections through the IP addresses
// of its owner's task.
func (t tables) drainsWithOwner(v *store.View, task *api.Task) bool {
	if !task.Shares().Network || task.OneOff != nil || !stopping(task) || task.Status.State != swarm.TaskStateRunning {
		return false
	}
	owner, ok := task, true
	for ok && owner.Shares().Network {
		owner, ok = v.Tasks.Get(owner.Sidecar.Owner)
	}
	if !ok || api.Terminal(owner.Status.State) {
		return false
	}
	if _, held := t.held[owner.ID]; held {
		return true
	}
	// The orchestrator is about to take the owner out of its endpoint, unless the sidecar has left the group.
	s, exists := v.Services.Get(task.ServiceID)
	required := exists && !s.Settings().Stopped && api.SharesOf(s.Spec.Labels).Network
	return required && t.endpoints.get(owner.ServiceID).serves(owner.ID)
}
