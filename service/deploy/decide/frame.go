package decide

import (
	"fmt"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/health"
)

// maxShownTasks limits the tasks in the progress of a deployment. Each service still has its own line.
const maxShownTasks = 100

// ProgressOf merges the progress of all services: one line for each service, and the tasks that are not running yet.
func ProgressOf(followers []*Follower, unfinished []string) api.DeploymentProgress {
	all := api.DeploymentProgress{Unfinished: unfinished}
	width := 0
	for _, f := range followers {
		width = max(width, len(f.Service.Spec.Name))
	}
	var notes []string
	for _, f := range followers {
		name := f.Service.Spec.Name
		all.Services = append(all.Services, fmt.Sprintf("%-*s  %s", width, name, f.state()))
		all.States = append(all.States, f.progress())
		if f.Done() {
			continue
		}
		if note := f.Frame.Note; note != "" {
			if f.RollingBack() {
				note = "rolling back" // The final report shows the reason for the rollback.
			}
			notes = append(notes, name+": "+note)
		}
		for _, slot := range f.Frame.Slots {
			if isUnready(slot) && len(all.Tasks) < maxShownTasks {
				slot.Label = name + " " + slot.Label
				all.Tasks = append(all.Tasks, api.TaskProgress(slot))
			}
		}
	}
	all.Note = strings.Join(notes, "; ")
	return all
}

// state returns the progress of the service in one line.
func (f *Follower) state() string {
	switch {
	case f.awaitsRetry():
		return "waiting for its dependencies"
	case f.Result == health.RolledBack:
		return "rolled back"
	case f.Result == health.Succeeded:
		return "converged"
	case f.Result == health.Unplaceable:
		return string(api.ReleaseUnplaceable)
	case f.Done():
		return "failed" // The final report has the reason.
	case f.Frame.Remaining > 0:
		return f.Frame.State + ", verifying that the tasks are stable"
	}
	return f.Frame.State
}

func (f *Follower) progress() api.ServiceProgress {
	p := api.ServiceProgress{Name: f.Service.Spec.Name}
	switch {
	case f.Done() && f.awaitsRetry():
		p.State = f.state()
		return p
	case f.Result == health.Succeeded:
		p.Result = api.ReleaseSucceeded
		return p
	case f.Done():
		p.Result, _ = f.Outcome(0, time.Time{})
		return p
	}
	p.State, p.IsRollingBack = f.state(), f.RollingBack()
	if !p.IsRollingBack {
		p.Note = f.Frame.Note
	}
	for _, slot := range f.Frame.Slots {
		isBetter := p.Task == nil || p.Task.Err == "" && slot.Err != ""
		if isUnready(slot) && isBetter {
			p.Task = new(api.TaskProgress(slot))
		}
	}
	return p
}

func isUnready(slot health.Slot) bool {
	return slot.State != string(swarm.TaskStateRunning) && (slot.State != "" || slot.Err != "")
}
