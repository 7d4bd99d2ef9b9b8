package events

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/lib/secret/redact"
	"github.com/shoal-cluster/shoal/service/deploy/decide"
)

// RolloutError is the error of a deployment whose services have not converged.
type RolloutError struct {
	// Result is the most severe result among the services. From most to least severe, the results are:
	// rollback failed, failed, rolled back, tasks cannot be scheduled, and timed out.
	Result   api.ReleaseResult
	Services []ServiceFailure
	// Skipped has the services that were not created or updated, because their dependencies were not ready.
	Skipped []string
	// Next is the step that the user should take.
	Next string

	// Revert is the leader's advice on the revert of the deployment. It is not stored.
	Revert decide.RevertAdvice
}

// ServiceFailure says why one service has not converged.
type ServiceFailure struct {
	Name   string
	Result api.ReleaseResult
	Reason string
	// Task is the task that shows the problem, or nil. Details describes that task, and has its last log lines.
	Task    *swarm.Task
	Details []string
	// Outcome is Reason without the cause that Details has.
	Outcome string
}

// Error returns a report with several lines: the cause and the outcome for each service, and then the next step.
func (e *RolloutError) Error() string {
	var lines []string
	for _, s := range e.Services {
		lines = append(lines, s.Details...)
		lines = append(lines, fmt.Sprintf("service %s: %s", s.Name, cmp.Or(s.Outcome, s.Reason)))
	}
	if len(e.Skipped) > 0 {
		lines = append(lines, "skipped these services because their dependencies are not ready: "+strings.Join(e.Skipped, ", "))
	}
	if e.Next != "" {
		lines = append(lines, e.Next)
	}
	return strings.Join(lines, "\n")
}

// Summary returns a text whose first line describes the failure in the release history.
func (e *RolloutError) Summary() string {
	if len(e.Services) == 0 {
		return e.Error()
	}
	s := e.Services[0]
	text := fmt.Sprintf("service %s: %s", s.Name, cmp.Or(s.Outcome, s.Reason))
	if len(s.Details) > 0 {
		text = s.Details[0] + "; " + text
	}
	return text
}

// ErrorOf returns the error that Deploy returns for the error of a stored deployment, but without ServiceFailure.Task.
func ErrorOf(stored *api.DeploymentError) error {
	switch {
	case stored == nil:
		return nil
	case stored.Result == "":
		cause := &client.Error{Status: cmp.Or(stored.Status, http.StatusInternalServerError), Message: stored.Message, Reason: stored.Reason}
		return redact.WithMessage(cause, stored.Message)
	}
	report := &RolloutError{Result: stored.Result, Skipped: stored.Skipped, Next: stored.Next}
	for _, s := range stored.Services {
		report.Services = append(report.Services, ServiceFailure{Name: s.Name, Result: s.Result, Reason: s.Reason, Details: s.Details, Outcome: s.Outcome})
	}
	return report
}

// ErrorWithTasks is like ErrorOf, but also reads the failed tasks. The log has only their IDs, because the spec of a task
// may be secret.
func ErrorWithTasks(stored *api.DeploymentError, readTask func(id string) (swarm.Task, error)) error {
	err := ErrorOf(stored)
	report, ok := errors.AsType[*RolloutError](err)
	if !ok {
		return err
	}
	for i, s := range stored.Services {
		if s.TaskID == "" {
			continue
		}
		if task, err := readTask(s.TaskID); err == nil { // A rollback may have removed the task.
			report.Services[i].Task = &task
		}
	}
	return report
}
