package decide

import (
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/health"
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

// RunningMigration returns the name of a service whose migration is running, or "". A migration is a pre-update command,
// or a job for which the stack that is to be deployed waits. Other jobs may run for hours, and delay nothing.
func RunningMigration(stack *compose.Stack, services []swarm.Service, tasks []swarm.Task, down map[string]bool) string {
	specs := map[string]*swarm.ServiceSpec{}
	for i, s := range services {
		specs[s.ID] = &services[i].Spec
	}
	for _, t := range tasks {
		spec := specs[t.ServiceID]
		runs := t.Status.State == swarm.TaskStateRunning || t.Status.State == swarm.TaskStateStarting
		if spec == nil || !runs || down[t.NodeID] || !health.ListedTask(t, nil).Wanted {
			continue
		}
		if kind := t.Labels[api.OneOffLabel]; kind == string(api.OneOffBefore) || kind == "" && isMigrationJob(stack, spec) {
			return spec.Name
		}
	}
	return ""
}

func isMigrationJob(stack *compose.Stack, spec *swarm.ServiceSpec) bool {
	if !api.Job(spec.Mode) || spec.Labels[api.ScheduleLabel] != "" {
		return false
	}
	waitsForJob := func(d compose.Dependency) bool {
		return d.Condition == compose.Completed && stack.Name+"_"+d.Key == spec.Name
	}
	isAwaited := slices.ContainsFunc(stack.Services, func(s compose.Service) bool { return slices.ContainsFunc(s.After, waitsForJob) })
	// A Compose service becomes a job when another service waits for it. The new stack may no longer say so.
	staysJob := slices.ContainsFunc(stack.Services, func(s compose.Service) bool { return s.Spec.Name == spec.Name && api.Job(s.Spec.Mode) })
	mayHaveBeenAwaited := !staysJob && len(stack.Services) > 0
	if stack.IsPartial { // A part of a project may have the job without the services that wait for it.
		mayHaveBeenAwaited = staysJob
	}
	return isAwaited || api.HasComposeRules(spec.Labels) && mayHaveBeenAwaited
}
