package stacks

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// watchOthers records when the other areas change a stack, or something that all stacks depend on.
func (a *area) watchOthers(r *play.Run) {
	r.Hooks.Request = append(r.Hooks.Request, func(_ *world.Host, request *http.Request) {
		if request.Method == http.MethodGet || request.Method == http.MethodHead || request.Header.Get(api.DeploymentHeader) != "" {
			return
		}
		v := r.State()
		for segment := range strings.SplitSeq(request.URL.Path, "/") {
			if owner := ownerOfReference(v, segment); owner != "" && !strings.Contains(request.URL.Path, "/hooks/") {
				a.edit(owner, func(s *stack) { s.changedAt = time.Now() })
			}
			if concernsAllStacks(segment) {
				a.mu.Lock()
				a.disturbedAt = time.Now()
				a.mu.Unlock()
			}
		}
	})
	// A canary that somebody has started by hand can change its service at any time.
	r.Hooks.Commit = append(r.Hooks.Commit, func(_ context.Context, _ *world.Host, v *store.View) {
		for canary := range v.Services.All() {
			stable, ok := v.Services.One(store.ByName, canary.Spec.Labels[api.CanaryOfLabel])
			if ok && !isCanaryOfFile(canary) {
				a.edit(ownerOf(stable), func(s *stack) { s.changedAt = time.Now() })
			}
		}
	})
}

// forgetDisturbances forgets the requests that have formed the cluster.
func (a *area) forgetDisturbances() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.disturbedAt = time.Time{}
}

// concernsAllStacks reports whether a write request with this segment in its path can move, stop or refuse tasks of any stack.
func concernsAllStacks(segment string) bool {
	return slices.Contains([]string{"nodes", "swarm", "volumes", "containers", "images", "quotas", "policies", "registries"}, segment)
}

// ownerOf returns the name under which the area keeps what it knows about a service.
func ownerOf(s *api.Service) string { return cmp.Or(s.Spec.Labels[api.StackLabel], s.Spec.Name) }

// ownerOfReference returns the owner of the service, task, secret or config with an ID or a name, or "".
func ownerOfReference(v *store.View, reference string) string {
	if t, ok := v.Tasks.Get(reference); ok {
		reference = t.ServiceID
	}
	if s, ok := lookUp(&v.Services, reference); ok {
		return ownerOf(s)
	}
	for _, files := range []*store.Table[*api.File]{&v.Secrets, &v.Configs} {
		if f, ok := lookUp(files, reference); ok {
			return f.Spec.Labels[api.StackLabel]
		}
	}
	return ""
}

func lookUp[T api.Object](table *store.Table[T], reference string) (T, bool) {
	if found, ok := table.Get(reference); ok {
		return found, true
	}
	return table.One(store.ByName, reference)
}
