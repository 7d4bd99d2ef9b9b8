package session

import (
	"cmp"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// startingTasks returns Endpoint.Starting for a service. In Swarm, nothing reaches a task before it is ready. So only
// Compose projects have such tasks, and anti-affinity groups, whose members must find each other to become ready.
func startingTasks(s *api.Service, v *store.View) (all []api.StartingTask) {
	isCompose := api.HasComposeRules(s.Spec.Labels)
	if !isCompose && api.ApartKey(s.Spec.Labels) == "" {
		return nil
	}
	var tasks []*api.Task
	for t := range v.Tasks.By(store.ByService, s.ID) {
		if isStarting(t, v) {
			tasks = append(tasks, t)
		}
	}
	slices.SortFunc(tasks, func(a, b *api.Task) int { return cmp.Or(cmp.Compare(a.Slot, b.Slot), cmp.Compare(a.ID, b.ID)) })
	for _, t := range tasks[:min(len(tasks), api.MaxStartingTasks)] {
		networks := slices.DeleteFunc(slices.Clone(t.Networks), func(at api.Attachment) bool { return isIngress(v, at.NetworkID) })
		if len(networks) == 0 {
			continue
		}
		all = append(all, api.StartingTask{
			TaskID: t.ID, NodeID: t.NodeID, Slot: t.Slot, Networks: networks, Hosts: hosts(t, v),
			Started: isCompose && t.Status.State == swarm.TaskStateStarting && t.DesiredState == swarm.TaskStateRunning,
		})
	}
	return all
}

// isStarting reports whether a task has a node, and is on its way to become a backend.
func isStarting(t *api.Task, v *store.View) bool {
	if !mayHaveTraffic(t) || stopping(t) || t.OneOff != nil || t.Unhealthy || serves(t) {
		return false
	}
	n, ok := v.Nodes.Get(t.NodeID)
	return ok && !isDownNode(n)
}
