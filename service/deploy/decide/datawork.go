package decide

import (
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/api"
	"shoal/service/health"
)

// MaxDataWait is the longest time for which a deployment waits for work on data beyond its usual limits.
const MaxDataWait = time.Hour

// mayChangeData reports whether a task runs a job or a pre-update command, or may be converting its data.
func mayChangeData(o health.Observation, t swarm.Task) bool {
	isMigration := api.Job(o.Service.Spec.Mode) || t.Labels[api.OneOffLabel] == string(api.OneOffBefore)
	return isMigration && t.Status.State == swarm.TaskStateRunning || o.Task(t).WorksOnData()
}

// CheckDataWork returns a warning when it first sees that a task gets more time because it works on its data.
func (f *Follower) CheckDataWork(o health.Observation) (warnings []string) {
	f.changesData = slices.ContainsFunc(o.Tasks, func(t swarm.Task) bool { return mayChangeData(o, t) })
	if f.hasWorkedOnData || !slices.ContainsFunc(o.Tasks, func(t swarm.Task) bool { return o.Task(t).WorksOnData() }) {
		return nil
	}
	f.hasWorkedOnData = true
	why, choices := health.DescribeDataWork(&o.Service.Spec)
	return []string{why + ": " + choices}
}

// ChangesData reports whether a revert would now interrupt a migration or a conversion of data.
func (p *Progress) ChangesData() bool {
	return slices.ContainsFunc(p.Followers, func(f *Follower) bool { return f.changesData && !f.Done() })
}
