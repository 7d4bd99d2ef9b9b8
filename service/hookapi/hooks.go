// Package hookapi has the hooks: the operations of the API on them, who may call one, and what a call does.
package hookapi

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"shoal/cluster/store"
	"shoal/internal/access"
	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/internal/secret"
)

const maxHooks = 1000

// Create stores a hook, and returns it with its secret. Without a name, it is called after what it updates.
func Create(ctx context.Context, c *control.Control, spec api.HookSpec) (api.HookSummary, error) {
	if (spec.Service == "") == (spec.Stack == "") {
		return api.HookSummary{}, control.Invalid("a hook is for one service or one stack: give --service or --stack")
	}
	if err := c.MayOutliveLogin("create a hook", `Create it as a person, or with a token from "shoal token create"`); err != nil {
		return api.HookSummary{}, err
	}
	h := api.Hook{Meta: api.Meta{ID: api.NewID()}, Secret: secret.New(newSecret()), Requester: c.Requester()}
	err := c.Update(ctx, func(tx *store.Tx) (err error) {
		if h.HookSpec, err = resolve(c.Sees(&tx.View), spec); err != nil {
			return err
		}
		if h.Name == "" {
			h.Name = c.DefaultHookName(&tx.View, cmp.Or(h.Service, h.Stack), h.Stack)
		}
		if err := c.May(access.Update, access.Services, h.Service, h.Stack); err != nil {
			return err
		}
		if err := mayAdd(c, &tx.View, &h.HookSpec); err != nil {
			return err
		}
		return tx.Put(api.Clone(&h))
	})
	made := summary(c, &h)
	made.Secret = h.Secret.Reveal()
	return made, err
}

// newSecret returns one in the form of Standard Webhooks, which GitLab asks for. It has no character that changes
// its meaning in a URL.
func newSecret() string {
	for {
		var key [32]byte
		_, _ = rand.Read(key[:]) // never fails
		if text := base64.StdEncoding.EncodeToString(key[:]); !strings.ContainsAny(text, "+/") {
			return secretPrefix + text
		}
	}
}

// resolve checks that what a hook is for exists, and sets the stack of its service.
func resolve(v *store.View, spec api.HookSpec) (api.HookSpec, error) {
	if spec.Service == "" {
		if _, follows := v.GitStacks.One(store.ByName, spec.Stack); !follows && len(servicesOf(v, &spec)) == 0 {
			return spec, errdefs.ErrNotFound.WithMessage("stack " + spec.Stack + " not found: deploy it first")
		}
		return spec, nil
	}
	s, err := control.FindService(v, spec.Service)
	if err != nil {
		return spec, err
	}
	if api.IsBuilt(s.Spec.TaskTemplate.ContainerSpec.Image) {
		return spec, control.Invalid("service %s is built on a node, and no registry has its image: deploy its stack with --git, and create the hook with --stack", s.Spec.Name)
	}
	spec.Service, spec.Stack = s.Spec.Name, s.Spec.Labels[api.StackLabel]
	return spec, nil
}

// servicesOf returns the services that a hook is for, by name.
func servicesOf(v *store.View, h *api.HookSpec) []*api.Service {
	if h.Service == "" {
		return slices.SortedFunc(v.Services.By(store.ByStack, h.Stack), func(a, b *api.Service) int { return strings.Compare(a.Spec.Name, b.Spec.Name) })
	}
	if s, ok := v.Services.One(store.ByName, h.Service); ok && s.Spec.Labels[api.StackLabel] == h.Stack {
		return []*api.Service{s}
	}
	return nil
}

func mayAdd(c *control.Control, v *store.View, spec *api.HookSpec) error {
	name := spec.Name
	switch {
	case len(name) > control.MaxNameLen:
		return control.LongName(name)
	case !control.ServiceName.MatchString(name):
		return control.BadName(name)
	}
	// This comes first, so that the error does not reveal which webhooks other stacks have.
	if err := c.MayNameHook(v, name, spec.Stack); err != nil {
		return err
	}
	switch _, taken := v.Hooks.One(store.ByName, name); {
	case taken:
		return errdefs.ErrAlreadyExists.WithMessage(fmt.Sprintf("hook %s exists already: give this one another --name, or remove that first", name))
	case v.Hooks.Len() >= maxHooks:
		return control.Invalid("a swarm can have %d hooks: remove one first", maxHooks)
	}
	return control.StacksKnown(v, "hooks")
}

// Remove removes a hook.
func Remove(ctx context.Context, c *control.Control, name string) error {
	return c.Update(ctx, func(tx *store.Tx) error {
		h, ok := c.Sees(&tx.View).Hooks.One(store.ByName, name)
		if !ok {
			return control.NotFound(api.KindHook, name)
		}
		return tx.Delete(api.KindHook, h.ID)
	})
}

// List returns the hooks by name, without their secrets.
func List(c *control.Control) []api.HookSummary {
	v, all := c.Visible(), []api.HookSummary{}
	for h := range v.Hooks.All() {
		all = append(all, summary(c, h))
	}
	slices.SortFunc(all, func(a, b api.HookSummary) int { return strings.Compare(a.Name, b.Name) })
	return all
}

func summary(c *control.Control, h *api.Hook) api.HookSummary {
	s := api.HookSummary{ID: h.ID, HookSpec: h.HookSpec, CalledAt: h.CalledAt, Problem: h.Problem}
	if r := h.Requester; r != nil {
		s.Creator = r.Means + " " + r.Name
	}
	if _, err := creatorOf(c, h); err != nil {
		s.Problem = err.Error()
	}
	if cl := c.View().Cluster(); cl != nil {
		s.Host = cl.Console()
	}
	return s
}
