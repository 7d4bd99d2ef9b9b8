package hookapi

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/records/deployments"
	"github.com/shoal-cluster/shoal/service/rules/specs"
	"github.com/shoal-cluster/shoal/service/stacks/gitapi"
)

const resultEvery = 100 * time.Millisecond

// Wait waits until the given round of a webhook's calls has been processed and the resulting update has
// finished, and returns the result. It works on any manager's copy of the cluster state, so it survives a
// leader change. If the webhook's creator loses access, Wait returns only that permission error.
func Wait(ctx context.Context, c *control.Control, id string, round uint64) api.HookResult {
	w := waiter{id: id, round: round}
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
	// failingSince is when this waiter first saw a failing service.
	failingSince time.Time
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
		result.Images = map[string]string{}
		for _, s := range servicesOf(v, &h.HookSpec) {
			result.Images[s.Spec.Name] = specs.ImageOf(&s.Spec)
		}
		return w.ofServices(c, v, result)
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
			"push a new commit, or repeat the --git command", strings.Join(drift, ", ")))
	}
	if g.RecheckProblem != "" {
		return finalResult(result, g.RecheckProblem)
	}
	return w.ofServices(c, v, result)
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

func finalResult(result api.HookResult, problems ...string) (api.HookResult, bool) {
	problems = slices.DeleteFunc(problems, func(p string) bool { return p == "" })
	result.State, result.Error = api.HookSucceeded, strings.Join(problems, "; ")
	if result.Error != "" {
		result.State = api.HookFailed
	}
	return result, true
}
