package observe

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/health"
)

// lastLines is how many log lines of a failed task are shown.
const lastLines = 10

// Diagnose divides a failure into its cause and its outcome. The cause is the error of task t, followed by the task's last
// log lines. The outcome is the text of the failure without that error. u is the service's update.
func Diagnose(
	ctx context.Context, docker Nodes, service string, t swarm.Task, u health.Update, failure string,
) (cause []string, outcome string) {
	suffix, most := "."+strconv.Itoa(t.Slot), lastLines
	switch kind := t.Labels[api.OneOffLabel]; {
	case kind != "":
		suffix, most = "."+kind, BeforeLines
	case t.Slot == 0:
		suffix = ""
	}
	name := "task " + service + suffix
	if t.NodeID != "" {
		node, _, _ := docker.NodeInspectWithRaw(ctx, t.NodeID) // The node may be deleted; show its ID then.
		name += " on " + cmp.Or(node.Spec.Name, node.Description.Hostname, t.NodeID)
	}
	what, outcome := separateCause(t.Status, u, failure)
	output := LastOutput(ctx, docker, t, searchedLines)
	return slices.Concat([]string{name + " " + what}, logExcerpt(output, most, t.ID), refusedDataHint(t, output)), outcome
}

// separateCause says what has happened to a task, and removes the same information from the text of a failure.
func separateCause(s swarm.TaskStatus, u health.Update, failure string) (what, outcome string) {
	// without removes a whole clause, never just the start of a longer one.
	without := func(part string) (string, bool) {
		before, after, found := strings.Cut(failure, ": "+part)
		return before + after, found && part != "" && (after == "" || after[0] == ';' || after[0] == '\n')
	}
	if rest, found := without(s.Err); found {
		return taskOutcome(s), rest
	}
	// The managers also fail a task that has no error of its own, for example because of its HTTP responses.
	_, cause := u.Split()
	if rest, found := without(cause); found {
		return "failed: " + cause, rest
	}
	return taskOutcome(s), failure
}

// taskOutcome says what has become of a task. The message of a task that has ended without an error only repeats its state.
func taskOutcome(s swarm.TaskStatus) string {
	why := cmp.Or(s.Err, s.Message)
	switch {
	case s.Err == "" && s.State == swarm.TaskStateShutdown:
		return "was stopped"
	case s.Err == "" && s.State == swarm.TaskStateComplete:
		return "exited with code 0"
	case s.State == swarm.TaskStateShutdown:
		return "was stopped: " + why
	case s.State == swarm.TaskStateFailed:
		return "failed: " + why
	case s.State == swarm.TaskStateRejected:
		return "was rejected: " + why
	}
	return fmt.Sprintf("is %s: %s", s.State, why)
}
