package decide

import (
	"fmt"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/health"
)

// Frame merges the progress output of all services: one line for each service, followed by the tasks that
// are not running yet.
func Frame(followers []*Follower) health.Frame {
	var all health.Frame
	width := 0
	for _, f := range followers {
		width = max(width, len(f.Service.Spec.Name))
	}
	for _, f := range followers {
		name := f.Service.Spec.Name
		all.Overall = append(all.Overall, fmt.Sprintf("%-*s  %s", width, name, f.state()))
		if f.Done() {
			continue
		}
		if note := f.Frame.Note; note != "" {
			if f.RollingBack() {
				note = "rolling back" // The final report shows the reason for the rollback.
			}
			all.Note = strings.TrimPrefix(all.Note+"; "+name+": "+note, "; ")
		}
		for _, slot := range f.Frame.Slots {
			if slot.State != "running" && (slot.State != "" || slot.Err != "") {
				slot.Label = name + " " + slot.Label
				all.Slots = append(all.Slots, slot)
			}
		}
	}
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
	case len(f.Frame.Overall) == 0:
		return ""
	}
	state := strings.TrimPrefix(f.Frame.Overall[0], "overall progress: ")
	if f.Frame.Remaining > 0 {
		state += ", verifying that the tasks are stable"
	}
	return state
}
