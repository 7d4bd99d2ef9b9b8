package serviceapi

import (
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/health"
)

// causeOf says in a few words why a task does not serve, or returns "". A task that waits for its restart has the
// cause of the task that it replaces.
func causeOf(v *store.View, t *api.Task) string {
	if cause := health.Cause(taskHealth(v, t)); cause != "" || t.Failures == 0 || t.Status.State == swarm.TaskStateRunning {
		return cause
	}
	var last *api.Task
	for other := range v.Tasks.By(store.ByService, t.ServiceID) {
		failed := other.Status.State == swarm.TaskStateFailed || other.Status.State == swarm.TaskStateRejected
		if failed && other.OneOff == nil && other.Slot == t.Slot && (last == nil || other.CreatedAt.After(last.CreatedAt)) {
			last = other
		}
	}
	if last == nil {
		return ""
	}
	return health.Cause(health.StoredTask(last))
}

// pauseCause says in a few words why an update is paused, or returns "".
func pauseCause(v *store.View, u health.Update) string {
	if !u.Paused() {
		return ""
	}
	if culprit, ok := v.Tasks.Get(u.Reason.Task); ok {
		return causeOf(v, culprit)
	}
	return ""
}
