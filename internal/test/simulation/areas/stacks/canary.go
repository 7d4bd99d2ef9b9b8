package stacks

import (
	"fmt"
	"slices"
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/api"
	"shoal/cluster/store"
	"shoal/internal/test/simulation/play"
)

// isCanaryOfFile reports whether a service is the canary of one of this area's stack files.
func isCanaryOfFile(s *api.Service) bool {
	return s.Spec.Labels[api.CanaryOfLabel] != "" && strings.HasSuffix(s.Spec.Name, "_next")
}

// isBeingPromoted reports whether a service has a canary, whose promotion can replace the service's tasks at any time.
func isBeingPromoted(v *store.View, service string) bool {
	return len(slices.Collect(v.Services.By(store.ByCanary, service))) > 0
}

// canariesSettled returns an error while the canary of a stack file serves, next to a service that is not in an update.
func canariesSettled(r *play.Run) error {
	v := r.State()
	for s := range v.Services.All() {
		stable, ok := v.Services.One(store.ByName, s.Spec.Labels[api.CanaryOfLabel])
		if !ok || !isCanaryOfFile(s) || stable.UpdateStatus != nil && stable.UpdateStatus.State != swarm.UpdateStateCompleted {
			continue
		}
		if len(containersOf(r, s.Spec.Name)) > 0 && len(containersOf(r, stable.Spec.Name)) > 0 {
			return fmt.Errorf("the canary %s was neither promoted nor aborted", s.Spec.Name)
		}
	}
	return nil
}

// checkPromotions requires that the canary of a successful last deployment was promoted, if nothing has interfered.
func (a *area) checkPromotions(r *play.Run) {
	for _, name := range a.stackNames() {
		last := a.known(name).last
		if last == nil {
			continue
		}
		if f := a.status(last).deployed; f == nil || !f.has(withCanary) || !a.isCalm(r, name) || a.isExcused(r, last) {
			continue
		}
		r.Reach("check: the canary of a file is promoted")
		for _, c := range containersOf(r, name+"_web") {
			if !slices.Contains(c.Env, canaryVariable) {
				r.Violationf(deploymentChecker, "the canary of stack %s was deployed without a fault, but was not promoted to container %s", name, c.Name)
			}
		}
	}
}
