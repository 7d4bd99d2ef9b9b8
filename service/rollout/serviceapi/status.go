package serviceapi

import (
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/health"
	"github.com/shoal-cluster/shoal/service/networks/routeapi"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// serviceStatus counts a service's tasks. Tasks on a node that is DOWN do not count as
// running, whatever their last status. As in Docker, the desired number for a job is
// how many tasks may run at once.
func serviceStatus(v *store.View, s *api.Service) *swarm.ServiceStatus {
	status, mode := &swarm.ServiceStatus{}, s.Spec.Mode
	homes := map[string]bool{} // nodes that should have a task
	type place struct {
		slot int
		home string
	}
	done := map[place]bool{}
	lasting := map[uint64]bool{} // job runs that have not finished
	open := s.Schedule.AllOpen()
	for _, r := range open {
		lasting[r.Iteration] = true
	}
	for t := range v.Tasks.By(store.ByService, s.ID) {
		last := specs.InRun(s, t)
		if t.OneOff != nil || api.Job(mode) && !last && (t.Iteration == nil || !lasting[*t.Iteration]) {
			continue
		}
		switch t.Status.State {
		case swarm.TaskStateRunning:
			if n, ok := v.Nodes.Get(t.NodeID); ok && n.Status.State != swarm.NodeStateDown {
				status.RunningTasks++
			}
		case swarm.TaskStateComplete:
			if api.Job(mode) {
				// Count each slot only once. Two tasks in the same slot can both complete if the node of the
				// first task was disconnected.
				if last {
					done[place{t.Slot, t.Home}] = true
				}
				continue
			}
		}
		if t.DesiredState == swarm.TaskStateRunning || t.DesiredState == swarm.TaskStateReady {
			homes[t.Home] = true
		}
	}
	status.CompletedTasks = uint64(len(done))
	switch {
	case s.Settings().Stopped:
	case s.Schedule != nil && !api.Job(mode): // a service scheduled with swarm-cronjob labels has tasks only during a run
		status.DesiredTasks = status.RunningTasks
	case mode.Replicated != nil && mode.Replicated.Replicas != nil:
		status.DesiredTasks = *mode.Replicated.Replicas
	case mode.ReplicatedJob != nil:
		_, status.DesiredTasks = api.JobSize(mode)
		if len(open) > 1 {
			status.DesiredTasks = 0
			for _, r := range open {
				status.DesiredTasks += r.Concurrent
			}
		}
	case api.Global(mode):
		status.DesiredTasks = uint64(len(homes))
	}
	return status
}

// observe returns the state of a service as a client that waits for it sees it.
func observe(c *control.Control, v *store.View, s *api.Service) health.Observation {
	var tasks []api.TaskWithReason
	down := map[string]bool{}
	for t := range v.Tasks.By(store.ByService, s.ID) {
		if isRemovedOnDownNode(v, t) || !upToDate(v, t) {
			continue
		}
		tasks = append(tasks, dockerTaskWithReason(v, t))
		if n, ok := v.Nodes.Get(nodeOf(t)); ok && n.Status.State == swarm.NodeStateDown {
			down[n.ID] = true
		}
	}
	o := health.NewObservation(dockerService(c, v, s), tasks)
	o.Rollouts = s.Rollouts
	o.Down, o.Routes = down, routeapi.Health(v, s).Status()
	return o
}

// taskHealth converts a task to the form that package health evaluates, and adds the managers' information
// about the task's node and restart policy.
func taskHealth(v *store.View, t *api.Task) health.Task {
	h := health.StoredTask(t)
	if n, ok := v.Nodes.Get(t.NodeID); ok && n.Status.State == swarm.NodeStateDown {
		h.DownNode = control.NodeName(v, n.ID)
	}
	switch {
	case v.StaysOnDownNode(t):
		h.Status.Err, h.Reason = stayReason(v, t), api.Reason{Code: api.ReasonStaysOnNode}
	case sidecarWait(t) != "":
		h.Status.Err, h.Reason = sidecarWait(t), api.Reason{Code: api.ReasonWaitsForGroup}
	case api.Terminal(t.Status.State):
		h.Status.Err = taskReason(v, t).Why
	}
	return h
}
