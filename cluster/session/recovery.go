package session

import (
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// longBackoff is the longest restart delay during which HTTP requests are held until the service is back. A
// service with a longer backoff has failed several times in a row, so returning an error to its clients is
// better than making them wait.
const longBackoff = 10 * time.Second

// recoveryOf determines, for routes and published ports, whether a service that has no serving task will have
// one soon. The result depends only on the store and not on the clock, so no timer is needed and a new leader
// computes the same result.
func recoveryOf(serviceID string, v *store.View) api.Recovery {
	var starting, unplaced, undecided, makingRoom, nodeSilent bool
	for t := range v.Tasks.By(store.ByService, serviceID) {
		ended := api.Terminal(t.Status.State)
		switch {
		case t.OneOff != nil || t.Iteration != nil:
		case isLiveBackend(t, v):
			return api.RecoveryNone
		case t.MayResume(): // This case is needed for global services, which have no replacement task that would indicate a recovery.
			starting = starting || onLiveNode(t, v)
			nodeSilent = true
		case stopping(t):
			makingRoom = makingRoom || !ended && onLiveNode(t, v)
		case inLongBackoff(t):
		case t.NodeID == "":
			unplaced = true
			starting = starting || !unschedulable(t)
		case ended:
			undecided = true
		case !onLiveNode(t, v):
			nodeSilent = true
		case serves(t):
			return api.RecoveryNone
		default:
			starting = true
		}
	}
	switch {
	case starting || unplaced && makingRoom:
		return api.RecoveryStarting
	case nodeSilent:
		return api.RecoveryNodeSilent
	case undecided || unplaced:
		// The orchestrator handles a task's exit in a separate, later transaction, so a replacement may still
		// be created.
		return api.RecoveryPossible
	}
	return api.RecoveryNone
}

// inLongBackoff reports whether a task is waiting to start with a restart delay that is longer than HTTP
// requests should be held.
func inLongBackoff(t *api.Task) bool {
	return t.DesiredState == swarm.TaskStateReady && t.NotBefore.After(t.CreatedAt.Add(longBackoff))
}

// unschedulable reports whether the scheduler found no suitable node for a task. A task in restart backoff
// also has an error message, but has not been passed to the scheduler yet.
func unschedulable(t *api.Task) bool {
	backingOff := t.DesiredState == swarm.TaskStateReady && t.NotBefore.After(t.CreatedAt)
	return t.Status.Err != "" && !backingOff
}

func onLiveNode(t *api.Task, v *store.View) bool {
	n, ok := v.Nodes.Get(t.NodeID)
	return ok && !isDownNode(n)
}

func isDownNode(n *api.Node) bool { return n.Status.State == swarm.NodeStateDown }
