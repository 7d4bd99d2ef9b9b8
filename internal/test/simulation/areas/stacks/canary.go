package stacks

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
	"github.com/shoal-cluster/shoal/service/records/deployments"
)

// canaryTimeout is how long the operator waits for the end of a canary.
const canaryTimeout = time.Minute

func (a *area) canaryActions() []play.Action {
	return []play.Action{{Name: "stack-await-canary", Weight: 4, Do: a.awaitCanary, Draw: func(d *play.Draft) (story.Args, bool) {
		name, ok := a.drawStack(d, func(name string) bool { return a.lastDraft(name).has(withCanary) })
		return story.NewArgs("stack", name), ok
	}}}
}

// awaitCanary waits until the canary of a stack has been promoted or aborted, and checks the result.
func (a *area) awaitCanary(r *play.Run, args story.Args) {
	name := args.Get("stack")
	if world.Until(canaryTimeout, func() bool { return !isBeingPromoted(r.State(), name+"_web") }) {
		a.checkPromotion(r, name)
	}
}

// isCanaryOfFile reports whether a service is the canary of one of this area's stack files.
func isCanaryOfFile(s *api.Service) bool {
	return s.Spec.Labels[api.CanaryOfLabel] != "" && strings.HasSuffix(s.Spec.Name, "_next")
}

// isBeingPromoted reports whether a service has a canary, whose promotion can replace the service's tasks at any time.
func isBeingPromoted(v *store.View, service string) bool {
	return len(slices.Collect(v.Services.By(store.ByCanary, service))) > 0
}

// reportsUndonePromotion reports whether a deployment says that a canary was aborted after its promotion. The message
// has no reason if the stable service was still being updated then, so the stored state decides.
func reportsUndonePromotion(v *store.View, canary *api.Service, message string) bool {
	if strings.Contains(message, "the canary was promoted, and a later update has replaced its changes") {
		return true
	}
	stable, ok := v.Services.One(store.ByName, canary.Spec.Labels[api.CanaryOfLabel])
	// The revert of the failed deployment gives the service the promoted version again.
	last := deployments.Last(v, canary.Spec.Labels[api.StackLabel])
	isReverted := last != nil && last.Status.ReturnedTo != 0
	return ok && stable.PromotedCanary == canary.Revision &&
		(isReverted || !slices.Contains(stable.Spec.TaskTemplate.ContainerSpec.Env, canaryVariable)) &&
		strings.Contains(message, "the canary was aborted, and service "+stable.Spec.Name+" keeps its version")
}

// canariesSettled returns an error while the canary of a stack file serves, next to a service that is not in an update.
func canariesSettled(r *play.Run) error {
	v := r.State()
	for s := range v.Services.All() {
		stable, ok := v.Services.One(store.ByName, s.Spec.Labels[api.CanaryOfLabel])
		if !ok || !isCanaryOfFile(s) || stable.UpdateStatus != nil && stable.UpdateStatus.State != swarm.UpdateStateCompleted {
			continue
		}
		if hasRunningTask(v, s) && len(containersOf(r, s.Spec.Name)) > 0 && len(containersOf(r, stable.Spec.Name)) > 0 {
			return fmt.Errorf("the canary %s was neither promoted nor aborted", s.Spec.Name)
		}
	}
	return nil
}

// hasRunningTask reports whether a task of a service's present revision has passed its start, which a promotion waits for.
func hasRunningTask(v *store.View, s *api.Service) bool {
	return slices.ContainsFunc(slices.Collect(v.Tasks.By(store.ByService, s.ID)), func(t *api.Task) bool {
		return t.Revision == s.Revision && t.Status.State == swarm.TaskStateRunning
	})
}

func (a *area) checkPromotions(r *play.Run) {
	for _, name := range a.stackNames() {
		a.checkPromotion(r, name)
	}
}

// checkPromotion requires that the canary of a stack's successful last deployment was promoted, if nothing has interfered.
func (a *area) checkPromotion(r *play.Run, name string) {
	last := a.known(name).last
	if last == nil {
		return
	}
	if f := a.status(last).deployed; f == nil || !f.has(withCanary) || !a.isCalm(r, name) || a.isExcused(r, last) {
		return
	}
	r.Reach("check: the canary of a file is promoted")
	for _, c := range containersOf(r, name+"_web") {
		if !slices.Contains(c.Env, canaryVariable) {
			r.Violationf(deploymentChecker, "the canary of stack %s was deployed without a fault, but was not promoted to container %s", name, c.Name)
		}
	}
}
