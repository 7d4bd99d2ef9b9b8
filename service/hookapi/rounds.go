package hookapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"

	"shoal/cluster/store"
	"shoal/internal/access"
	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/internal/notify"
	"shoal/service/gitapi"
	"shoal/service/serviceapi"
)

// Calls are served in rounds, and all that come before a round begins share it. So however often a hook is called,
// its registry or repository is asked once in Pause, and no call is lost.

const (
	// Pause is the time between two rounds of a hook.
	Pause      = 3 * time.Second
	maxProblem = 2000
)

// Call stores that a hook was called, and returns the round that serves the call.
func Call(ctx context.Context, c *control.Control, id string) (round uint64, err error) {
	err = c.Store.Update(ctx, func(tx *store.Tx) error {
		h, ok := tx.Hooks.Get(id)
		if !ok {
			return control.NotFound(api.KindHook, id)
		}
		if round = h.Begun + 1; h.Asked == round {
			return nil
		}
		h = api.Clone(h)
		h.Asked, h.CalledAt = round, c.Now().UTC()
		return tx.Put(h)
	})
	return round, err
}

// Leader serves the calls of all hooks.
type Leader struct {
	Control    *control.Control
	Registries serviceapi.Registries
	Pause      time.Duration
}

// Run runs while this manager leads. It also serves the calls that an earlier leader has left.
func (l Leader) Run(ctx context.Context) error {
	var rounds sync.WaitGroup
	defer rounds.Wait()
	var busy sync.Map // IDs of hooks
	return l.Control.Store.RunOnChange(ctx, func() (again time.Duration) {
		for h := range l.Control.View().Hooks.All() {
			if h.Done == h.Asked {
				continue
			}
			if _, is := busy.LoadOrStore(h.ID, true); is {
				again = l.Pause / 10
				continue
			}
			rounds.Go(func() {
				defer busy.Delete(h.ID)
				err := l.round(ctx, h.ID)
				if err != nil && ctx.Err() == nil {
					l.Control.Log.Warn("cannot serve the call of a hook", zap.String("hook", h.Name), zap.Error(err))
				}
				notify.Sleep(ctx, l.pauseAfter(err))
			})
			again = l.Pause // in case the round stores nothing
		}
		return again
	}, api.KindHook)
}

// pauseAfter leaves a registry alone that says it is asked too often.
func (l Leader) pauseAfter(err error) time.Duration {
	if busy := interface{ RetryAfter() time.Duration }(nil); errors.As(err, &busy) {
		return min(max(busy.RetryAfter(), time.Minute), 15*time.Minute)
	}
	return l.Pause
}

func (l Leader) round(ctx context.Context, id string) error {
	h, err := l.change(ctx, id, func(_ *store.Tx, h *api.Hook) error {
		h.Begun = h.Asked
		return nil
	})
	if err != nil {
		return err
	}
	by, problem := creatorOf(l.Control, h)
	if problem == nil { // once for each round, the audit log gets what a log-only role would refuse
		problem = by.May(access.Update, access.Services, h.Service, h.Stack)
	}
	given := h.Given
	if problem == nil && repositoryOf(l.Control.View(), h) == nil {
		given, problem = l.refresh(ctx, by, h)
	}
	_, err = l.change(ctx, id, func(tx *store.Tx, h *api.Hook) error {
		h.Done, h.Given, h.Problem = h.Begun, given, ""
		if problem != nil {
			text := strings.ReplaceAll(problem.Error(), "\n", "; ")
			h.Problem = strings.ToValidUTF8(text[:min(len(text), maxProblem)], "")
		} else if g := repositoryOf(&tx.View, h); g != nil {
			return gitapi.Ask(tx, g)
		}
		return nil
	})
	return errors.Join(problem, err)
}

// repositoryOf returns the stack whose repository a hook is for; nil if it is for images.
func repositoryOf(v *store.View, h *api.Hook) *api.GitStack {
	if h.Service != "" {
		return nil
	}
	g, _ := v.GitStacks.One(store.ByName, h.Stack)
	return g
}

// refreshTries is how often a service is tried that others change at the same time.
const refreshTries = 10

// refresh gives a hook's services their newest images, and returns its next Given. In a stack, it passes over those
// that no registry can have news for.
func (l Leader) refresh(ctx context.Context, by *control.Control, h *api.Hook) (given map[string]string, problems error) {
	services := servicesOf(by.Visible(), &h.HookSpec)
	switch {
	case len(services) == 0 && h.Service != "":
		return nil, control.NotFound(api.KindService, h.Service)
	case len(services) == 0:
		return nil, errors.New("stack " + h.Stack + " has no services")
	}
	given = map[string]string{}
	refresher := serviceapi.NewRefresher(by, l.Registries)
	for _, s := range services {
		image, err := "", serviceapi.Refreshable(by.View(), s)
		if err != nil && h.Service == "" {
			continue
		}
		for try := 0; try == 0 && err == nil || try < refreshTries && errors.Is(err, control.ErrOutOfSequence); try++ {
			if now, ok := by.View().Services.Get(s.ID); ok {
				image, err = refresher.Refresh(ctx, now, h.Given[s.ID])
			}
		}
		switch {
		case err != nil:
			problems, image = errors.Join(problems, fmt.Errorf("service %s: %w", s.Spec.Name, err)), h.Given[s.ID]
		case image == "":
			image = cmp.Or(updatedTo(by.View(), s.ID), h.Given[s.ID])
		default:
			l.Control.Log.Info("a hook updates a service", zap.String("hook", h.Name), zap.String("service", s.Spec.Name), zap.String("image", image))
		}
		if image != "" {
			given[s.ID] = image
		}
	}
	return given, problems
}

// updatedTo returns the image that a service has from its last update, if that was no rollback. It counts as given:
// shoal.follow, another hook or the leader before may have been first.
func updatedTo(v *store.View, id string) string {
	s, ok := v.Services.Get(id)
	if !ok || s.Previous == nil || s.UpdateStatus != nil && strings.HasPrefix(string(s.UpdateStatus.State), "rollback_") {
		return ""
	}
	if image := s.Spec.TaskTemplate.ContainerSpec.Image; image != s.Previous.TaskTemplate.ContainerSpec.Image {
		return image
	}
	return ""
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
