package stacks

import (
	"context"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// rolledBackImages follows the task specs of the services that run an image of this area.
type rolledBackImages struct {
	mu       sync.Mutex
	services map[string]*taskSpecs // by ID
}

// taskSpecs is the recent history of a service's task spec.
type taskSpecs struct {
	version           uint64
	current, previous taskSpec
	// failed is the spec that the service was rolled back from to get the current one.
	failed taskSpec
}

type taskSpec struct{ digest, rest string }

func taskSpecOf(s *api.Service) taskSpec {
	_, digest, _ := strings.Cut(imageOf(s), "@")
	return taskSpec{digest: digest, rest: strings.ReplaceAll(encode(s.Spec.TaskTemplate), digest, "")}
}

// watchRolledBackImages requires that an update that changed only the image's digest, and was rolled back, is not repeated
// unless the operator asks for that.
func (a *area) watchRolledBackImages(r *play.Run) {
	a.rollbacks.services = map[string]*taskSpecs{}
	r.Hooks.Commit = append(r.Hooks.Commit, func(_ context.Context, _ *world.Host, v *store.View) {
		for s := range v.Services.All() {
			if a.images.codeOf(imageOf(s)) == 0 || !a.rollbacks.isRepeated(s) {
				continue
			}
			known, recently := a.known(ownerOf(s)), time.Now().Add(-faultsLastFor)
			isAsked := slices.ContainsFunc(known.running, func(op *operation) bool { return op.retries }) || known.changedAt.After(recently) ||
				known.retriedAt.After(recently) || !known.retriedAt.IsZero() && hasPendingCall(v, ownerOf(s))
			if !isAsked && !r.Facts.HeldSince(time.Time{}, play.Fact{Kind: play.StateReplaced}) {
				r.Violationf(deploymentChecker, "%s has got the image %s again, which it was rolled back from", s.Spec.Name, imageOf(s))
			}
		}
	})
}

// hasPendingCall reports whether the leader still works on a call of a git stack's webhook. The call is stored, so a
// new leader continues with it, however long the cluster was down.
func hasPendingCall(v *store.View, stack string) bool {
	g, ok := v.GitStacks.One(store.ByName, stack)
	return ok && g.PendingRecheck != 0
}

// isRepeated records the service's task spec, and reports whether the service has just got its rolled-back digest again.
func (h *rolledBackImages) isRepeated(s *api.Service) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	was := h.services[s.ID]
	if was == nil {
		was = &taskSpecs{}
		h.services[s.ID] = was
	}
	if s.Version <= was.version {
		return false
	}
	was.version = s.Version
	now := taskSpecOf(s)
	if now == was.current {
		return false
	}
	isRollback := s.UpdateStatus != nil && strings.HasPrefix(string(s.UpdateStatus.State), "rollback")
	next := taskSpecs{version: s.Version, current: now, previous: was.current}
	isRepeated := now == was.failed
	if isRollback && !isRepeated && now == was.previous && now.rest == was.current.rest {
		next.failed = was.current
	}
	*was = next
	return isRepeated
}

func hasRolledBackImages(v *store.View, stack string) bool {
	return anyService(v, stack, func(s *api.Service) bool { return len(s.RolledBackImages) > 0 })
}
