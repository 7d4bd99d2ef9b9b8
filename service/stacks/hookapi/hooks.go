// Package hookapi implements webhooks: the API operations that manage them, the authentication of calls, and
// the updates that a call triggers.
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

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

const maxHooks = 1000

// Create stores a new webhook and returns it together with its secret. If the spec has no name, the webhook
// is named after the service or stack that it updates.
func Create(ctx context.Context, c *control.Control, spec api.HookSpec) (api.HookSummary, error) {
	if (spec.Service == "") == (spec.Stack == "") {
		return api.HookSummary{}, control.Invalid("a webhook updates one service or one stack: use --service or --stack")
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
		if err := c.MayOutliveLogin(h.Stack, "create a webhook", `Create it as a person, or with a token from "shoal token create"`); err != nil {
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

// Rotate replaces the secret of a webhook and keeps its URL. The caller becomes the webhook's creator, because the
// new secret would otherwise give the caller the rights of another user.
func Rotate(ctx context.Context, c *control.Control, name string) (api.HookSummary, error) {
	var next *api.Hook
	err := c.Update(ctx, func(tx *store.Tx) error {
		h, ok := c.Sees(&tx.View).Hooks.One(store.ByName, name)
		if !ok {
			return control.NotFound(api.KindHook, name)
		}
		if err := c.MayOutliveLogin(h.Stack, "rotate a webhook", `Rotate it as a person, or with a token from "shoal token create"`); err != nil {
			return err
		}
		if err := c.May(access.Update, access.Services, h.Service, h.Stack); err != nil {
			return err
		}
		next = api.Clone(h)
		next.Secret = secret.New(newSecret())
		next.Requester = c.Requester()
		return tx.Put(next)
	})
	if err != nil {
		return api.HookSummary{}, err
	}
	rotated := summary(c, next)
	rotated.Secret = next.Secret.Reveal()
	return rotated, nil
}

// newSecret generates a webhook secret in the Standard Webhooks format, which GitLab requires. The secret
// contains no characters that have a special meaning in a URL.
func newSecret() string {
	for {
		var key [32]byte
		_, _ = rand.Read(key[:]) // rand.Read never fails.
		if text := base64.StdEncoding.EncodeToString(key[:]); !strings.ContainsAny(text, "+/") {
			return secretPrefix + text
		}
	}
}

// resolve checks that the webhook's service or stack exists. For a service, it also fills in the service's stack.
func resolve(v *store.View, spec api.HookSpec) (api.HookSpec, error) {
	if spec.Service == "" {
		if _, follows := v.GitStacks.One(store.ByName, spec.Stack); !follows && len(servicesOf(v, &spec)) == 0 {
			err := errdefs.ErrNotFound.WithMessage("stack " + spec.Stack + " not found: deploy it first")
			return spec, api.WithReason(err, api.NotFound(api.KindStack, spec.Stack))
		}
		return spec, nil
	}
	s, err := control.FindService(v, spec.Service)
	if err != nil {
		return spec, err
	}
	if api.IsBuilt(s.Spec.TaskTemplate.ContainerSpec.Image) {
		return spec, control.Invalid("the image of service %s is built on a node and is not in a registry: "+
			"deploy its stack with --git, and create the webhook with --stack", s.Spec.Name)
	}
	spec.Service, spec.Stack = s.Spec.Name, s.Spec.Labels[api.StackLabel]
	return spec, nil
}

// servicesOf returns the services that a webhook updates, sorted by name.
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
	// Check the permission before the name, so that the error does not reveal which webhooks other stacks have.
	if err := c.MayNameHook(v, name, spec.Stack); err != nil {
		return err
	}
	switch _, taken := v.Hooks.One(store.ByName, name); {
	case taken:
		return errdefs.ErrAlreadyExists.WithMessage(fmt.Sprintf("webhook %s already exists: choose another --name, or remove the "+
			"existing webhook first", name))
	case v.Hooks.Len() >= maxHooks:
		return control.Invalid("a swarm can have at most %d webhooks: remove one first", maxHooks)
	}
	return nil
}

// Remove removes a webhook.
func Remove(ctx context.Context, c *control.Control, name string) error {
	return c.Update(ctx, func(tx *store.Tx) error {
		h, ok := c.Sees(&tx.View).Hooks.One(store.ByName, name)
		if !ok {
			return control.NotFound(api.KindHook, name)
		}
		return tx.Delete(api.KindHook, h.ID)
	})
}

// List returns the webhooks sorted by name, without their secrets.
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
		s.Creator = api.DescribeCaller(r.Means, r.Name, r.Person)
	}
	if _, err := creatorOf(c, h); err != nil {
		s.Problem = err.Error()
	}
	if cl := c.View().Cluster(); cl != nil {
		s.Host = cl.Console()
	}
	return s
}
