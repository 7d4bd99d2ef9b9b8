package hookapi

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"strings"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/lib/reconcile"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/records/deployments"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/stacks/gitapi"
)

// Webhook calls are processed in rounds, and all calls that arrive before a round starts share that round.
// However often a webhook is called, its registry or repository is therefore queried at most once per Pause,
// and no call is lost.

const (
	// Pause is the minimum time between two rounds of the same webhook.
	Pause      = 3 * time.Second
	maxProblem = 2000
)

// Call records that a webhook was called, and returns the number of the round that will process the call.
func Call(ctx context.Context, c *control.Control, id string) (round uint64, err error) {
	return recordCall(ctx, c, id, true)
}

// CallForPush is Call for a git server's push event. For a stack that is deployed from git, such a call only looks for
// a new commit: a push to another branch must not update images or repeat a failed deployment.
func CallForPush(ctx context.Context, c *control.Control, id string) (round uint64, err error) {
	return recordCall(ctx, c, id, false)
}

// IsPushEvent reports whether a webhook call is a git server's event for a pushed branch or tag, or its connection test.
func IsPushEvent(h http.Header) bool {
	// Gitea and Forgejo send GitHub's header, too. Bitbucket uses X-Event-Key.
	return slices.Contains([]string{"push", "create", "delete", "ping"}, h.Get("X-GitHub-Event")) ||
		slices.Contains([]string{"Push Hook", "Tag Push Hook"}, h.Get("X-Gitlab-Event")) ||
		slices.Contains([]string{"repo:push", "repo:refs_changed", "diagnostics:ping"}, h.Get("X-Event-Key"))
}

func recordCall(ctx context.Context, c *control.Control, id string, recheck bool) (round uint64, err error) {
	err = c.Store.Update(ctx, func(tx *store.Tx) error {
		h, ok := tx.Hooks.Get(id)
		if !ok {
			return control.NotFound(api.KindHook, id)
		}
		if round = h.Begun + 1; h.Asked == round && (!recheck || h.Recheck == round) {
			return nil
		}
		h = api.Clone(h)
		h.Asked, h.CalledAt = round, c.Now().UTC()
		if recheck {
			h.Recheck = round
		}
		return tx.Put(h)
	})
	return round, err
}

// Leader processes the calls of all webhooks.
type Leader struct {
	Control    *control.Control
	Registries serviceapi.Registries
	Pause      time.Duration
}

// Run processes webhook calls for as long as this manager is the leader. This includes calls that an earlier
// leader left unprocessed.
func (l Leader) Run(ctx context.Context) error {
	var rounds reconcile.Workers[string] // The workers that process webhook calls are keyed by webhook ID.
	defer rounds.Wait()
	return l.Control.Store.RunOnChange(ctx, func() (again time.Duration) {
		for h := range l.Control.View().Hooks.All() {
			if h.Done == h.Asked {
				continue
			}
			started := rounds.Start(ctx, h.ID, func(ctx context.Context) {
				err := l.round(ctx, h.ID)
				if err != nil && ctx.Err() == nil {
					l.Control.Log.Warn("cannot process a webhook call", zap.String("hook", h.Name), zap.Error(err))
				}
				notify.Sleep(ctx, l.pauseAfter(err))
			})
			if started {
				again = l.Pause // Check again later, in case the round stores nothing and so triggers no change event.
			} else {
				again = l.Pause / 10
			}
		}
		return again
	}, api.KindHook)
}

// pauseAfter returns the delay before a webhook's next round. It backs off if the registry has reported a rate limit.
func (l Leader) pauseAfter(err error) time.Duration {
	if busy := interface{ RetryAfter() time.Duration }(nil); errors.As(err, &busy) {
		return min(max(busy.RetryAfter(), time.Minute), 15*time.Minute)
	}
	return l.Pause
}

func (l Leader) round(ctx context.Context, id string) error {
	h, err := l.change(ctx, id, func(tx *store.Tx, h *api.Hook) error {
		h.Begun, h.Before = h.Asked, stateBefore(&tx.View, h)
		return nil
	})
	if err != nil {
		return err
	}
	by, problem := creatorOf(l.Control, h)
	if problem == nil { // For a log-only role, this check writes what would be denied to the audit log, once per round.
		problem = by.May(access.Update, access.Services, h.Service, h.Stack)
	}
	given := h.Given
	if problem == nil && repositoryOf(l.Control.View(), h) == nil {
		given, problem = l.refresh(ctx, by, h)
		// The deployment in progress may change the services' tags, so the registries are asked again after it.
		isIdle := func(v *store.View) bool { return deployments.InProgress(v, h.Stack) == nil }
		for errors.Is(problem, deployments.ErrBusy) && l.Control.Await(ctx, isIdle, api.KindDeployment) == nil {
			given, problem = l.refresh(ctx, by, h)
		}
	}
	ask := gitapi.AskToPoll
	if h.Recheck > h.Done {
		ask = gitapi.Ask
	}
	_, err = l.change(ctx, id, func(tx *store.Tx, h *api.Hook) error {
		h.Done, h.Problem, h.Given = h.Begun, "", given
		if problem != nil {
			text := strings.ReplaceAll(problem.Error(), "\n", "; ")
			h.Problem = strings.ToValidUTF8(text[:min(len(text), maxProblem)], "")
		} else if g := repositoryOf(&tx.View, h); g != nil {
			return ask(tx, g)
		}
		return nil
	})
	return errors.Join(problem, err)
}

// stateBefore returns what a webhook's services have been through when a round begins.
func stateBefore(v *store.View, h *api.Hook) *api.HookBaseline {
	before := &api.HookBaseline{Rollouts: map[string]string{}}
	for _, s := range servicesOf(v, &h.HookSpec) {
		before.Rollouts[s.ID] = s.Rollout().ID
	}
	for _, d := range deployments.Of(v, h.Stack) {
		if d.Status.HasEnded() {
			before.Deployment = d.Sequence
		}
	}
	return before
}

// repositoryOf returns the git stack that a webhook triggers, or nil if the webhook updates images instead.
func repositoryOf(v *store.View, h *api.Hook) *api.GitStack {
	if h.Service != "" {
		return nil
	}
	g, _ := v.GitStacks.One(store.ByName, h.Stack)
	return g
}

// refresh updates a webhook's services to their newest images, and returns the value for Hook.Given. For a stack, it skips
// services whose image cannot have a newer version in a registry.
func (l Leader) refresh(ctx context.Context, by *control.Control, h *api.Hook) (given map[string]string, err error) {
	services := servicesOf(by.Visible(), &h.HookSpec)
	switch {
	case len(services) == 0 && h.Service != "":
		return nil, control.NotFound(api.KindService, h.Service)
	case len(services) == 0:
		return nil, errors.New("stack " + h.Stack + " has no services")
	case h.Service == "":
		services = slices.DeleteFunc(services, func(s *api.Service) bool { return serviceapi.Refreshable(by.View(), s) != nil })
	}
	refresher := serviceapi.NewRefresher(by, l.Registries)
	refresher.Retry = h.Recheck > h.Done // A git server's push event is no request to try again.
	return refresher.Refresh(ctx, "webhook "+h.Name, services, h.Given)
}

func (l Leader) change(ctx context.Context, id string, edit func(*store.Tx, *api.Hook) error) (stored *api.Hook, err error) {
	err = l.Control.Store.Update(ctx, func(tx *store.Tx) error {
		h, ok := tx.Hooks.Get(id)
		if !ok {
			return control.NotFound(api.KindHook, id)
		}
		stored = api.Clone(h)
		if err := edit(tx, stored); err != nil {
			return err
		}
		return tx.Put(api.Clone(stored))
	})
	return stored, err
}
