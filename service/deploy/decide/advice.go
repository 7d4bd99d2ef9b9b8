package decide

import (
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/go-units"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/health"
)

// MemoryStep returns the next step for a task that the kernel has killed for lack of memory, and "" for other tasks or nil.
// inStackFile says whether the service's limit is set in a stack file, or with a flag.
func MemoryStep(service string, t *swarm.Task, inStackFile bool) string {
	if t == nil || !api.TaskStatusReason(t.Status, nil).Involves(api.ReasonOOMKilled) {
		return ""
	}
	problem := "has no memory limit, and its node ran out of memory: reserve memory"
	// Compose refuses a file in which the two fields differ, so the user must change the field that the file has.
	field, flag := "mem_reservation or deploy.resources.reservations.memory", "--reserve-memory"
	if r := t.Spec.Resources; r != nil && r.Limits != nil && r.Limits.MemoryBytes > 0 {
		problem = "ran out of memory with a limit of " + units.BytesSize(float64(r.Limits.MemoryBytes)) + ": raise the limit"
		field, flag = "mem_limit or deploy.resources.limits.memory", "--limit-memory"
	}
	if inStackFile {
		return fmt.Sprintf("%s %s (%s), and deploy again", service, problem, field)
	}
	return fmt.Sprintf("%[1]s %[2]s with 'shoal service update %[3]s SIZE %[1]s'", service, problem, flag)
}

// Aftermath holds the facts that decide what a user should do after a failed deployment.
type Aftermath struct {
	Stack                           string
	FromGit, FromFolder, IsRollback bool
	// CanRollBack is set if changes have remained in the stack, and an earlier release has worked.
	CanRollBack bool
	// MayHaveChangedData is set if the old version no longer starts, or if the new version was stopped while it worked on its data.
	MayHaveChangedData bool
	HasRestorePoint    bool
	// SavedPoint is set if this deployment has made a restore point.
	SavedPoint bool
	// Hints name likely causes with their fixes, and come before the next step.
	Hints []string
	// paused is an unchanged service whose earlier update is paused. Deploying the same files again does not resume it.
	paused string
	// startOver has a step for each service whose first task has left new data half-initialized.
	startOver []string
}

// FailedService is a service that has not converged. Task shows the problem, or is nil.
type FailedService struct {
	Name   string
	Result api.ReleaseResult
	Task   *swarm.Task
}

// hasRunMigration reports whether a job or a pre-update command has failed after its start, possibly half done.
func (s FailedService) hasRunMigration() bool {
	t := s.Task
	if t == nil || t.Status.State != swarm.TaskStateFailed {
		return false
	}
	return t.JobIteration != nil || t.Labels[api.OneOffLabel] == string(api.OneOffBefore)
}

// Aftermath returns the facts that the services show. hasWorked says whether an earlier release has worked.
func (p *Progress) Aftermath(stack string, hasWorked bool) Aftermath {
	a := Aftermath{Stack: stack}
	changed := false
	for _, f := range p.Followers {
		changed = changed || f.Changed() && f.Result != health.RolledBack
		if hasWorked && (f.FailedUpdate != nil || f.hasWorkedOnData && f.hasFailed()) {
			a.MayHaveChangedData = true
		}
		if f.nextStep != "" {
			a.startOver = append(a.startOver, f.nextStep)
		}
		if !f.Changed() && f.Result == health.Failed && f.Update.Paused() {
			a.paused = f.Service.Spec.Name
		}
	}
	a.CanRollBack = hasWorked && (changed || a.paused != "")
	return a
}

// NextStep returns the one thing to do about a failed deployment.
func (a Aftermath) NextStep(result api.ReleaseResult, failed []FailedService) string {
	return strings.Join(append(slices.Clone(a.Hints), a.step(result, failed)), "\n")
}

func (a Aftermath) step(result api.ReleaseResult, failed []FailedService) string {
	for _, s := range failed {
		if step := MemoryStep(s.Name, s.Task, !a.FromFolder); step != "" {
			steps := append([]string{step}, a.startOver...)
			if a.HasRestorePoint {
				steps = append(steps, WaysOut(a.Stack, true))
			}
			return strings.Join(steps, "\n")
		}
	}
	unplaceable := slices.IndexFunc(failed, func(s FailedService) bool { return s.Result == api.ReleaseUnplaceable })
	switch {
	case len(a.startOver) > 0:
		return strings.Join(a.startOver, "\n")
	case result == api.ReleaseUnplaceable && unplaceable >= 0:
		return fmt.Sprintf("see why each node refuses the tasks with 'shoal service explain %s'", failed[unplaceable].Name)
	case result == api.ReleaseTimedOut:
		return fmt.Sprintf("check the progress with 'shoal ps %s'", a.Stack)
	case a.IsRollback:
		return fmt.Sprintf("choose another release from 'shoal stack history %s', and roll back to it with --to", a.Stack)
	case a.MayHaveChangedData:
		return WaysOut(a.Stack, a.HasRestorePoint)
	case a.SavedPoint && slices.ContainsFunc(failed, FailedService.hasRunMigration):
		return WaysOut(a.Stack, true)
	case a.paused != "" && (a.FromGit || !a.CanRollBack):
		return fmt.Sprintf("fix the cause, and resume with 'shoal service update %s'", a.paused)
	case a.FromGit:
		return "fix the cause, and push a new commit"
	case a.CanRollBack:
		return fmt.Sprintf("return to the last working release with 'shoal stack rollback %s'", a.Stack)
	}
	return "fix the cause, and deploy again"
}

// WaysOut returns the next step if the old version may not be able to use what the new version has left.
func WaysOut(stack string, hasRestorePoint bool) string {
	const forward = "the new version may have changed the data: fix the cause and deploy again"
	if !hasRestorePoint {
		return forward
	}
	return forward + ", or return to the earlier data with 'shoal stack rollback --with-data " + stack + "'"
}

// FolderLabel marks a service that "shoal deploy" created from a folder, without a stack file.
const FolderLabel = "com.shoal.build.folder"
