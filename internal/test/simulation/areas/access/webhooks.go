package access

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// webhook is a webhook that a token has created.
type webhook struct {
	id, secret string
	creator    *token
}

// call calls the webhook, and waits for its result. The status is 0 if there was no response.
func (w webhook) call(h *world.Host) (status int, answer string) {
	ctx, cancel := context.WithTimeout(context.Background(), commandTimeout)
	defer cancel()
	response, err := h.Request(ctx, http.MethodPost, api.HookPath(w.id)+"?wait=15s&token="+url.QueryEscape(w.secret))
	if err != nil {
		return 0, err.Error()
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body) // A part of the body must not show anything either.
	return response.StatusCode, strings.TrimSpace(string(body))
}

func (a *area) webhookActions() []play.Action {
	return []play.Action{{Name: "token-webhook", Weight: 3, Do: a.callWebhook, Draw: a.withToken(func(d *play.Draft, args story.Args) story.Args {
		if d.Chance(0.5) {
			d.Add("owner-deploy", sometimesPrivileged(d, story.NewArgs("stack", redStack), 1))
		}
		return args.With("stack", redStack).With("on", play.OneOf(d, "leader", "follower"))
	})}}
}

// webhookOf returns a token's webhook for a stack, and creates it if the cluster does not have it.
func (a *area) webhookOf(r *play.Run, t *token, stack string) (webhook, bool) {
	name := stack + "_" + t.name
	if _, exists := r.State().Hooks.Get(a.webhooks[name].id); exists {
		return a.webhooks[name], true
	}
	command := world.Command{Args: []string{"hook", "create", "--stack", stack, "--name", name, "--format", "{{.Secret}}"}}
	outcome, _ := a.runWith(r, r.Manager(), t.name, t.secret, command)
	created, exists := r.State().Hooks.One(store.ByName, name)
	if !outcome.OK() || !exists {
		return webhook{}, false
	}
	if reason := a.forbids(r, t, request{rights: []right{{"update", "service", stack}}}); reason != "" {
		r.Violationf(checker, "token %s has created a webhook, although %s", t.name, reason)
	}
	a.webhooks[name] = webhook{id: created.ID, secret: strings.TrimSpace(outcome.Stdout), creator: t}
	return a.webhooks[name], true
}

// callWebhook pushes new images, and calls the webhook of a token on the manager in "on". A webhook has the present rights of its creator.
func (a *area) callWebhook(r *play.Run, step story.Args) {
	t := a.tokens[step.Get("token")]
	if t == nil {
		return
	}
	hook, ok := a.webhookOf(r, t, step.Get("stack"))
	if !ok {
		return
	}
	a.push(r, owner)
	a.push(r, t.name)
	before := takeSnapshot(r)
	status, answer := hook.call(cmp.Or(r.Pick(step.Get("on")), r.Manager()))
	r.Tracef("the webhook of token %s answers: %d %s", t.name, status, answer)
	if stored, ok := r.State().Hooks.Get(hook.id); ok && stored.Done < stored.Asked {
		a.interruptedAt = time.Now()
	}
	claim := fmt.Sprintf("the webhook of token %s", t.name)
	isRevoked := hook.creator.isRevoked && a.isCalm(r, before.at)
	if isRevoked && (status == http.StatusOK || strings.Contains(answer, "_web")) {
		r.Violationf(checker, "%s still works or shows services, although the token no longer exists: %d %s", claim, status, answer)
	}
	a.checkChanges(r, hook.creator, claim, before, isRevoked)
}
