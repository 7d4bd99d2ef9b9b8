package hookapi

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/internal/notify"
	"shoal/service/gitapi"
)

const resultEvery = 100 * time.Millisecond

// Wait returns what a round has led to, once that has ended. Any manager's copy of the state will do, so it outlasts
// a change of leaders. As soon as the webhook's creator has no access any more, the result is only that refusal.
func Wait(ctx context.Context, c *control.Control, id string, round uint64) api.HookResult {
	w := waiter{id: id, round: round}
	for range notify.NowAndEvery(ctx, resultEvery) {
		if result, ended := w.result(c); ended {
			return result
		}
	}
	return api.HookResult{State: api.HookTimedOut, Error: "the update has not ended yet, and goes on"}
}

type waiter struct {
	id    string
	round uint64
	// hook is the first that the waiter has seen after its round, and asked the request to the repository then. Later
	// rounds do not make it wait longer.
	hook  *api.Hook
	asked uint64
	// looked is set once that request was served. A later look that fails does not end the deployment.
	looked bool
}

func (w *waiter) result(c *control.Control) (result api.HookResult, ended bool) {
	v := c.View()
	h, ok := v.Hooks.Get(w.id)
	if !ok {
		return ending(result, "the hook was removed")
	}
	if _, err := creatorOf(c, h); err != nil {
		return ending(result, err.Error())
	}
	if h.Done < w.round {
		return result, false
	}
	g := repositoryOf(v, h)
	if w.hook == nil {
		if w.hook = h; g != nil {
			w.asked = g.Asked
		}
	}
	switch {
	case g == nil:
		return ofServices(v, h, w.hook.CalledAt, w.hook.Problem)
	case w.hook.Problem != "":
		return ending(result, w.hook.Problem)
	case g.Looked < w.asked:
		return result, false
	case g.Problem != "" && !w.looked || g.Last == nil:
		return ending(result, fmt.Sprintf("repository %s: %s", g.URL, g.Problem))
	}
	if w.looked = true; g.Last.State == api.GitDeploying {
		return result, false
	}
	if result.Commit = g.Last.Commit; g.Last.State != api.GitDeployed {
		return ending(result, g.Last.String())
	}
	if drift := gitapi.Drift(v, g); len(drift) > 0 && g.Last.EndedAt.Before(w.hook.CalledAt) {
		return ending(result, fmt.Sprintf("there is no new commit, and %s changed since the last was deployed: push another, or give \"shoal stack deploy --git\" again", strings.Join(drift, ", ")))
	}
	return ending(result)
}

// ofServices returns how the updates that a hook has begun have ended. One that was rolled back before the call does
// not count.
func ofServices(v *store.View, h *api.Hook, called time.Time, problem string) (result api.HookResult, ended bool) {
	result.Images = map[string]string{}
	var problems []string
	if problem != "" {
		problems = append(problems, problem)
	}
	for _, s := range servicesOf(v, &h.HookSpec) {
		image := s.Spec.TaskTemplate.ContainerSpec.Image
		result.Images[s.Spec.Name] = image
		given, u := h.Given[s.ID], s.UpdateStatus
		switch {
		case given == "" || given != image && (s.Previous == nil || s.Previous.TaskTemplate.ContainerSpec.Image != given):
		case u == nil && outdated(v, s), u != nil && (u.State == swarm.UpdateStateUpdating || u.State == swarm.UpdateStateRollbackStarted):
			return result, false
		case u != nil && u.State != swarm.UpdateStateCompleted && (given == image || s.UpdatedAt.After(called)):
			problems = append(problems, fmt.Sprintf("service %s: %s", s.Spec.Name, u.Message))
		}
	}
	return ending(result, problems...)
}

// outdated reports whether a service has tasks that an update is about to replace.
func outdated(v *store.View, s *api.Service) bool {
	for t := range v.Tasks.By(store.ByService, s.ID) {
		if t.OneOff == nil && t.Revision != s.Revision && t.DesiredState == swarm.TaskStateRunning && !api.Terminal(t.Status.State) {
			return true
		}
	}
	return false
}

func ending(result api.HookResult, problems ...string) (api.HookResult, bool) {
	if result.State, result.Error = api.HookSucceeded, strings.Join(problems, "; "); result.Error != "" {
		result.State = api.HookFailed
	}
	return result, true
}
