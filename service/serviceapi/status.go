package serviceapi

import (
	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/service/specs"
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
	lasting := map[uint64]bool{} // runs that have not ended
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
				// Two tasks of a slot may complete if the first one's node was
				// disconnected.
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
	case s.Schedule != nil && !api.Job(mode): // swarm-cronjob's labels: it has tasks while a run lasts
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
