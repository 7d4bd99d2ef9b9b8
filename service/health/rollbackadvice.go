package health

import (
	"fmt"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// RollbackCommand returns the command that takes a service back to a revision that has not failed, or "" if there is no
// such revision. The history has the newest revision first.
func RollbackCommand(service string, history []api.RevisionSummary) string {
	if slices.ContainsFunc(history, func(r api.RevisionSummary) bool { return r.Previous && !r.Failed }) {
		return "shoal service rollback " + service
	}
	if number := lastWorking(history); number != 0 {
		return fmt.Sprintf("shoal service rollback --to %d %s", number, service)
	}
	return ""
}

// lastWorking returns the number of the earlier revision that still has the most running tasks. Without such tasks, it
// follows the revisions that the current one is based on, because a newer revision may have been given up by a rollback.
func lastWorking(history []api.RevisionSummary) uint64 {
	var running api.RevisionSummary
	var ancestor, next uint64
	for _, r := range history {
		isCandidate := !r.Current && !r.Failed
		if isCandidate && r.Tasks > running.Tasks {
			running = r
		}
		switch {
		case isCandidate && r.Number == next:
			ancestor = r.Number
		case r.Current || r.Number == next:
			next = r.From
		}
	}
	if running.Tasks > 0 {
		return running.Number
	}
	return ancestor
}
