package health

import (
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Split divides the message of an update into Docker's text, which says what became of the update, and the cause that the
// managers have appended. It only arranges text for people: any other message is returned unchanged, without a cause.
func (u Update) Split() (outcome, cause string) {
	task := "task " + u.Reason.Task
	if before, after, found := strings.Cut(u.Message, task+": "); found && u.Reason.Task != "" {
		return before + task, after
	}
	return u.Message, ""
}

// LastFailure returns the task that has failed most recently in a slot in which no task runs or has completed since, or nil.
func LastFailure(o Observation) (last *swarm.Task) {
	for _, a := range group(o, func(t swarm.Task) (place, bool) { return placeOf(t), t.Labels[api.OneOffLabel] == "" }) {
		if a.last == nil || a.running() {
			continue
		}
		if state := a.last.Status.State; state == swarm.TaskStateFailed || state == swarm.TaskStateRejected {
			last = newer(last, a.last)
		}
	}
	return last
}

// place is the slot of a task, or its node if the service has no slots.
type place struct {
	slot int
	node string
}

func placeOf(t swarm.Task) place {
	if t.Slot == 0 {
		return place{node: t.NodeID}
	}
	return place{slot: t.Slot}
}

// Unplaced returns a task that no node accepts, or nil.
func Unplaced(o Observation) *swarm.Task {
	if i := slices.IndexFunc(o.Tasks, func(t swarm.Task) bool { return o.Task(t).LacksNode() }); i >= 0 {
		return &o.Tasks[i]
	}
	return nil
}

// InCrashLoop reports whether a task waits for its restart after repeated failures.
func InCrashLoop(o Observation) bool {
	return slices.ContainsFunc(o.Tasks, func(t swarm.Task) bool { return TroubleOf(o.Task(t), 0) == CrashLoop })
}

// WithoutErrors returns the frame without the errors of tasks, for a display that is followed by a report of the failure.
func (f Frame) WithoutErrors() Frame {
	f.Slots = slices.Clone(f.Slots)
	for i := range f.Slots {
		f.Slots[i].Err = ""
	}
	return f
}
