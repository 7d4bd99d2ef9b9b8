package deploy

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/go-units"

	"shoal/cluster/api"
	"shoal/service/health"
)

// FolderLabel marks a service that "shoal deploy" created from a folder, without a stack file.
const FolderLabel = "com.shoal.build.folder"

// MemoryStep returns the next step for a task that the kernel has killed for lack of memory, and "" for other tasks or nil.
// inStackFile says whether the service's limit is set in a stack file, or with a flag.
func MemoryStep(service string, t *swarm.Task, inStackFile bool) string {
	if t == nil || !api.TaskStatusReason(t.Status, nil).Involves(api.ReasonOOMKilled) {
		return ""
	}
	problem, field, flag := "has no memory limit, and its node ran out of memory: reserve memory", "reservations", "--reserve-memory"
	if r := t.Spec.Resources; r != nil && r.Limits != nil && r.Limits.MemoryBytes > 0 {
		problem = "ran out of memory with a limit of " + units.BytesSize(float64(r.Limits.MemoryBytes)) + ": raise the limit"
		field, flag = "limits", "--limit-memory"
	}
	if inStackFile {
		return fmt.Sprintf("%s %s (deploy.resources.%s.memory), and deploy again", service, problem, field)
	}
	return fmt.Sprintf("%[1]s %[2]s with 'shoal service update %[3]s SIZE %[1]s'", service, problem, flag)
}

// aftermath holds the facts that decide what a user should do after a failed deployment.
type aftermath struct {
	stack                           string
	fromGit, fromFolder, isRollback bool
	// canRollBack is set if changes have remained in the stack, and an earlier release has worked.
	canRollBack bool
	// paused is an unchanged service whose earlier update is paused. Deploying the same files again does not resume it.
	paused string
	// startOver has a step for each service whose first task has left new data half-initialized.
	startOver []string
}

func (w *waiter) aftermath(ctx context.Context) aftermath {
	a := aftermath{stack: w.stack.Name, fromGit: w.Unattended, isRollback: w.release != 0}
	changed := false
	for _, f := range w.followers {
		a.fromFolder = a.fromFolder || f.service.Spec.Labels[FolderLabel] != ""
		changed = changed || f.Changed() && f.Result != health.RolledBack
		if f.nextStep != "" {
			a.startOver = append(a.startOver, f.nextStep)
		}
		if !f.Changed() && f.Result == health.Failed && f.update.Paused() {
			a.paused = f.service.Spec.Name
		}
	}
	if changed || a.paused != "" {
		releases, _ := w.cluster.Releases(ctx, a.stack) // Without the history, no rollback is recommended.
		a.canRollBack = slices.ContainsFunc(releases, func(r api.Release) bool { return r.Worked() })
	}
	return a
}

// nextStep returns the one thing to do about a failed deployment.
func (a aftermath) nextStep(e *RolloutError) string {
	for _, s := range e.Services {
		if step := MemoryStep(s.Name, s.Task, !a.fromFolder); step != "" {
			return strings.Join(append([]string{step}, a.startOver...), "\n")
		}
	}
	unplaceable := slices.IndexFunc(e.Services, func(s ServiceFailure) bool { return s.Result == api.ReleaseUnplaceable })
	switch {
	case len(a.startOver) > 0:
		return strings.Join(a.startOver, "\n")
	case e.Result == api.ReleaseUnplaceable && unplaceable >= 0:
		return fmt.Sprintf("see why each node refuses the tasks with 'shoal service explain %s'", e.Services[unplaceable].Name)
	case e.Result == api.ReleaseTimedOut:
		return fmt.Sprintf("check the progress with 'shoal ps %s'", a.stack)
	case a.isRollback:
		return fmt.Sprintf("choose another release from 'shoal stack history %s', and roll back to it with --to", a.stack)
	case a.paused != "" && (a.fromGit || !a.canRollBack):
		return fmt.Sprintf("fix the cause, and resume with 'shoal service update %s'", a.paused)
	case a.fromGit:
		return "fix the cause, and push a new commit"
	case a.canRollBack:
		return fmt.Sprintf("return to the last working release with 'shoal stack rollback %s'", a.stack)
	}
	return "fix the cause, and deploy again"
}
