package decide

import (
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/health"
)

// UnplacedReplicas returns the value of Start.Unplaced for the tasks of a stack. A task that waits beside the task that it
// is to replace does not count.
func UnplacedReplicas(tasks []swarm.Task) map[string]int {
	placed := map[replica]bool{}
	for _, t := range tasks {
		if task := health.ListedTask(t, nil); task.Wanted && task.HasNode {
			placed[replicaOf(t)] = true
		}
	}
	unplaced := map[string]int{}
	for _, t := range tasks {
		if lacksNode(t) && !placed[replicaOf(t)] {
			unplaced[t.ServiceID]++
		}
	}
	return unplaced
}

// replica identifies a slot. In a global service, the node takes the place of the number.
type replica struct {
	service, node string
	slot          int
}

func replicaOf(t swarm.Task) replica {
	if t.Slot == 0 {
		return replica{service: t.ServiceID, node: t.NodeID}
	}
	return replica{service: t.ServiceID, slot: t.Slot}
}

func lacksNode(t swarm.Task) bool {
	return t.JobIteration == nil && t.Labels[api.OneOffLabel] == "" && health.ListedTask(t, nil).LacksNode()
}

// withoutUnplaced hides the replicas without a node if the service had as many before its update, and other replicas run.
func (f *Follower) withoutUnplaced(o health.Observation) health.Observation {
	f.StillUnplaced = 0
	if f.UnplacedBefore == 0 || !f.Changed() || !f.hasReadyTask {
		return o
	}
	others := slices.DeleteFunc(slices.Clone(o.Tasks), lacksNode)
	if len(o.Tasks)-len(others) > f.UnplacedBefore {
		return o
	}
	f.StillUnplaced = len(o.Tasks) - len(others)
	o.Tasks = others
	if mode := &o.Service.Spec.Mode; mode.Replicated != nil && api.Replicas(*mode) > f.StillUnplaced {
		mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(api.Replicas(*mode) - f.StillUnplaced))}
	}
	return o
}
