package stacks

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/service/stacks/gitapi"
)

// webhookWait is how long a call waits for its result. It is longer than the timeout of a deployment from git.
const webhookWait = 90 * time.Second

type webhook struct{ id, secret string }

func (a *area) webhookActions() []play.Action {
	return []play.Action{
		{Name: "webhook-call", Weight: 2, Do: a.callWebhook, Draw: func(d *play.Draft) (story.Args, bool) {
			args, ok := a.drawWebhook(d)
			return withIf(args, d.Chance(0.2), "detach", true), ok
		}},
		{Name: "webhook-rm", Weight: 1, Do: a.removeWebhook, Draw: a.drawWebhook},
	}
}

func (a *area) drawWebhook(d *play.Draft) (story.Args, bool) {
	if s, ok := d.Service(nil); ok && d.Chance(0.4) {
		return story.NewArgs("service", s.Name), true
	}
	name, ok := a.drawStack(d, nil)
	return story.NewArgs("stack", name), ok
}

// targetOf returns the name of the webhook's service or stack, which is also the name of the webhook.
func targetOf(args story.Args) string { return cmp.Or(args.Get("service"), args.Get("stack")) }

// webhookOf returns the webhook of a service or stack, and creates it if the cluster does not have it.
func (a *area) webhookOf(r *play.Run, args story.Args) (webhook, bool) {
	name := targetOf(args)
	a.mu.Lock()
	hook := a.webhooks[name]
	a.mu.Unlock()
	if _, exists := r.State().Hooks.Get(hook.id); exists {
		return hook, true
	}
	flag := "--stack"
	if args.Has("service") {
		flag = "--service"
	}
	outcome := r.Shoal("hook", "create", flag, name, "--format", "{{.Secret}}")
	if outcome.OK() { // All calls of the webhook then show that a rotated secret works.
		outcome = r.Shoal("hook", "rotate", "--format", "{{.Secret}}", name)
	}
	created, ok := r.State().Hooks.One(store.ByName, name)
	if !outcome.OK() || !ok {
		return hook, false
	}
	hook = webhook{id: created.ID, secret: strings.TrimSpace(outcome.Stdout)}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.webhooks[name] = hook
	return hook, true
}

func (a *area) removeWebhook(r *play.Run, args story.Args) {
	r.Shoal("hook", "ls")
	r.Shoal("hook", "rm", targetOf(args))
}

func ownerOfWebhook(v *store.View, args story.Args) string {
	if s, ok := v.Services.One(store.ByName, args.Get("service")); ok {
		return ownerOf(s)
	}
	return targetOf(args)
}

// callWebhook calls a webhook as a CI job does, and checks the answer.
func (a *area) callWebhook(r *play.Run, args story.Args) {
	hook, ok := a.webhookOf(r, args)
	if !ok {
		return
	}
	params := endpoint.WebhookCallParams{Token: hook.secret, Wait: webhookWait.String()}
	if args.Bool("detach") {
		params.Wait = ""
	}
	op := a.beginOperation(ownerOfWebhook(r.State(), args), operation{retries: true})
	ctx, cancel := context.WithTimeout(context.Background(), webhookWait+10*time.Second)
	defer cancel()
	h := r.Manager()
	r.Tracef("%s: the webhook of %s is called", h.Name, targetOf(args))
	canary, hadCanary := r.State().Services.One(store.ByCanary, gitStack+"_web")
	result, err := client.NewUnix(h.Socket).CallWebhook(ctx, hook.id, params)
	r.Tracef("%s: the webhook of %s answers: %s %v", h.Name, targetOf(args), result.State, err)
	a.endOperation(op)

	v := r.State()
	head, _ := a.head()
	g, isFollowed := v.GitStacks.One(store.ByName, args.Get("stack"))
	isFollowed = isFollowed && args.Get("stack") == gitStack
	claim := fmt.Sprintf("the webhook of %s has reported success", targetOf(args))
	_, exists := v.Hooks.Get(hook.id)
	hasUndonePromotion := isFollowed && hadCanary && g.Last != nil && reportsUndonePromotion(v, canary, g.Last.Reason)
	if hasUndonePromotion {
		a.edit(gitStack, func(s *stack) { s.undoingCommit = g.Last.Commit })
	}
	switch {
	case !exists || result.State != api.HookSucceeded && !errdefs.IsConflict(err):
		a.edit(op.stack, func(s *stack) { s.calledAt = time.Now() }) // The update may go on.
	case a.isExcused(r, op):
	case isFollowed && err == nil:
		a.checkServing(r, claim, a.wantsOfFile(v, head.file, gitStack), false)
	case hasUndonePromotion && g.Last.Commit == head.hash:
		// Such a deployment fails; see docs/reference/deployments.md.
	case isFollowed && hasEndedCanary(v, head.hash, head.file):
		r.Reach("checked: an ended canary is drift")
	case isFollowed && a.works(head.file) && a.commitMustWork(r) && !hasFailingLeftover(v, gitStack, head.file):
		r.Violationf(deploymentChecker, "the webhook of %s has failed, although its commit is good and nothing has interfered: %v", gitStack, err)
	case err == nil && !deploysFromGit(v, op.stack, op.began):
		a.checkServing(r, claim, a.wantsOfWebhook(v, args), false)
	}
}

// hasEndedCanary reports whether a commit was deployed, and its canary has since been promoted or aborted. That is drift,
// for which a webhook answers with 409; see docs/reference/gitops.md.
func hasEndedCanary(v *store.View, commit string, f file) bool {
	const canary = gitStack + "_next"
	g, _ := v.GitStacks.One(store.ByName, gitStack)
	_, exists := v.Services.One(store.ByName, canary)
	wasDeployed := g.Last != nil && g.Last.Commit == commit && g.Last.State == api.GitDeployed
	return wasDeployed && f.has(withCanary) && !exists && slices.Contains(gitapi.Drift(v, g), canary)
}

// wantsOfWebhook returns what the services of a webhook should be serving if they are not deployed from git.
func (a *area) wantsOfWebhook(v *store.View, args story.Args) (wants []want) {
	services := slices.Collect(v.Services.By(store.ByName, args.Get("service")))
	if !args.Has("service") {
		services = slices.Collect(v.Services.By(store.ByStack, args.Get("stack")))
	}
	for _, s := range services {
		latest, isPushed := a.images.find(file{stack: ownerOf(s), parts: withLatest})
		for _, w := range a.wantsOfSpecs([]*api.Service{s}) {
			if isPushed && w.code != 0 && strings.Contains(imageOf(s), ":latest@") && len(s.RolledBackImages) == 0 {
				w.code = latest.code
			}
			wants = append(wants, w)
		}
	}
	return wants
}

// hasFailingLeftover reports whether a stack still has the crashing worker of an earlier file. Without --prune,
// that service stays, and webhooks and rollbacks report every failing service of their stack.
func hasFailingLeftover(v *store.View, stack string, f file) bool {
	worker, exists := v.Services.One(store.ByName, stack+"_worker")
	hasFailed := func(t *api.Task) bool { return t.Status.Err != "" }
	return exists && !f.has(withWorker) && slices.ContainsFunc(slices.Collect(v.Tasks.By(store.ByService, worker.ID)), hasFailed)
}
