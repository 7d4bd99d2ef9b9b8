package hookapi

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/health"
	"github.com/shoal-cluster/shoal/service/records/deployments"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/stacks/gitapi"
)

const resultEvery = 100 * time.Millisecond

// Wait waits until the given round of a webhook's calls has been processed and the resulting update has
// finished, and returns the result. It works on any manager's copy of the cluster state, so it survives a
// leader change. If the webhook's creator loses access, Wait returns only that permission error.
func Wait(ctx context.Context, c *control.Control, id string, round uint64) api.HookResult {
	w := waiter{id: id, round: round, checks: map[string]*check{}}
	for range notify.NowAndEvery(ctx, resultEvery) {
		if result, ended := w.result(c); ended {
			return result
		}
	}
	return api.HookResult{State: api.HookTimedOut, Error: "the update has not finished yet, and continues in the background"}
}

type waiter struct {
	id    string
	round uint64
	// hook is the webhook's state when this waiter first saw that its call had been processed. asked is the
	// number of the latest request to poll the git repository at that time. Both values are saved so that
	// later webhook calls do not extend the wait.
	hook  *api.Hook
	asked uint64
	// looked is set once the git repository has been polled for this webhook call. A later poll of the
	// repository that fails does not end the wait for the deployment.
	looked bool
	// checks follow the updates that have completed with failures, by the ID of the service's revision.
	checks map[string]*check
	// failingSince is when this waiter first saw a failing service.
	failingSince time.Time
}

// check follows the tasks of a service after an update in which some of them have failed.
type check struct {
	watch *health.Watch
	done  bool
	err   error
}

// checkTasks reports whether the tasks of a service have become stable or have failed. It uses the same
// criteria as the CLI does when it waits for an update.
func (w *waiter) checkTasks(c *control.Control, v *store.View, s *api.Service) (done, failed bool) {
	ch := w.checks[s.Revision]
	if ch == nil {
		ch = &check{watch: health.WatchUpdate(s.Spec.Name)}
		w.checks[s.Revision] = ch
	}
	if !ch.done {
		_, ch.done, ch.err = ch.watch.Observe(serviceapi.Observe(c, v, s), c.Now())
	}
	return ch.done, ch.err != nil
}

func (w *waiter) result(c *control.Control) (result api.HookResult, ended bool) {
	v := c.View()
	h, ok := v.Hooks.Get(w.id)
	if !ok {
		return finalResult(result, "the webhook was removed")
	}
	if _, err := creatorOf(c, h); err != nil {
		return finalResult(result, err.Error())
	}
	if h.Done < w.round {
		return result, false
	}
	g := repositoryOf(v, h)
	if w.hook == nil {
		w.hook = h
		if g != nil {
			w.asked = g.Asked
		}
	}
	if d := w.imageDeployment(v); d != nil && !d.Status.HasEnded() {
		return result, false
	}
	switch {
	case g == nil:
		return w.ofServices(c, v, h)
	case w.hook.Problem != "":
		return finalResult(result, w.hook.Problem)
	case g.Looked < w.asked:
		return result, false
	case g.Waiting != nil && g.Problem == "" && !w.looked: // A commit that is pushed later is not this call's.
		if g.Waiting.HasFailed() || g.Waiting.Problem != "" {
			return finalResult(result, g.Waiting.String())
		}
		return result, false
	case g.Problem != "" && !w.looked || g.Last == nil:
		return finalResult(result, fmt.Sprintf("repository %s: %s", g.URL, g.Problem))
	}
	w.looked = true
	if g.Last.State == api.GitDeploying || g.PendingRecheck != 0 {
		return result, false
	}
	result.Commit = g.Last.Commit
	if g.Last.State != api.GitDeployed {
		return finalResult(result, g.Last.String(), g.RecheckProblem)
	}
	if missing := gitapi.MissingImages(v, g); len(missing) > 0 {
		const text = "the image of %s is not available on any node or from a registry: see \"shoal explain %s\""
		return finalResult(result, fmt.Sprintf(text, strings.Join(missing, ", "), missing[0]))
	}
	if drift := gitapi.Drift(v, g); len(drift) > 0 && g.Last.AskedAtEnd < w.asked {
		return finalResult(result, fmt.Sprintf("there is no new commit, and %s changed since the last commit was deployed: "+
			"push a new commit, or run \"shoal stack deploy --git\" again", strings.Join(drift, ", ")))
	}
	if g.RecheckProblem != "" {
		return finalResult(result, g.RecheckProblem)
	}
	return w.ofHealth(c, v, result)
}

// hasChanged reports whether a service has had a new rollout since the webhook was called.
func (w *waiter) hasChanged(s *api.Service) bool {
	return w.hook.Before != nil && s.Rollout().ID != w.hook.Before.Rollouts[s.ID]
}

// imageDeployment returns the last deployment since the call that gives new images to the webhook's services, or nil.
func (w *waiter) imageDeployment(v *store.View) *api.StoredDeployment {
	if w.hook.Before == nil {
		return nil
	}
	for _, d := range slices.Backward(deployments.Of(v, w.hook.Stack)) {
		isOwn := len(d.Images) > 0 && (w.hook.Service == "" || d.Images[w.hook.Service] != "")
		if isOwn && d.Sequence > w.hook.Before.Deployment {
			return d
		}
	}
	return nil
}

// ofServices returns the result of the service updates that a webhook has started. It ignores an update that
// was rolled back before the webhook was called.
func (w *waiter) ofServices(c *control.Control, v *store.View, h *api.Hook) (result api.HookResult, ended bool) {
	result.Images = map[string]string{}
	var problems []string
	if w.hook.Problem != "" {
		problems = append(problems, w.hook.Problem)
	}
	for _, s := range servicesOf(v, &h.HookSpec) {
		image := s.Spec.TaskTemplate.ContainerSpec.Image
		result.Images[s.Spec.Name] = image
		if d := w.imageDeployment(v); d != nil && d.Images[s.Spec.Name] != "" {
			continue // ofHealth reports the result of the deployment.
		}
		if r := health.Outcome(s.Rollouts, w.hook.Rollouts[s.ID]); r != nil {
			if health.NewUpdate(r.UpdateStatus(), &r.Reason).Failed() {
				problems = append(problems, fmt.Sprintf("service %s: %s", s.Spec.Name, r.Message))
			}
			continue
		}
		given, u := h.Given[s.ID], health.StoredUpdate(s)
		failed := u.Failed()
		switch {
		case given == "" || given != image && (s.Previous == nil || s.Previous.TaskTemplate.ContainerSpec.Image != given):
			continue
		case !s.Rollout().Begun() && outdated(v, s), u.InProgress():
			return result, false
		case given != image && !w.hasChanged(s):
			continue
		case u.CompletedWithFailures():
			if ended, failed = w.checkTasks(c, v, s); !ended {
				return result, false
			}
		}
		if failed {
			problems = append(problems, fmt.Sprintf("service %s: %s", s.Spec.Name, u.Message))
		}
	}
	if len(problems) > 0 {
		return finalResult(result, problems...)
	}
	return w.ofHealth(c, v, result)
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

func finalResult(result api.HookResult, problems ...string) (api.HookResult, bool) {
	problems = slices.DeleteFunc(problems, func(p string) bool { return p == "" })
	result.State, result.Error = api.HookSucceeded, strings.Join(problems, "; ")
	if result.Error != "" {
		result.State = api.HookFailed
	}
	return result, true
}
