package control

import (
	"fmt"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"shoal/cluster/store"
	"shoal/internal/access"
	"shoal/internal/api"
	"shoal/service"
	"shoal/service/specs"
)

// This file gives callers in a preview the rights that they have in its real stack, and keeps them from getting more
// this way.

// withPreviews extends a grant to the previews that there are.
func withPreviews(v *store.View, g *access.Grant) *access.Grant {
	if g == nil || v.StackPreviews.Len() == 0 {
		return g
	}
	of := map[string]string{}
	for p := range v.StackPreviews.All() {
		of[p.Stack] = p.Of
	}
	return g.WithPreviews(of)
}

// MayPreview returns an error if the caller may not make a stack the preview of another. They get rights in it, so
// the name must not be one that others have, or are promised by a role.
func (c *Control) MayPreview(v *store.View, of, stack string) error {
	if !c.rights.MayIn(access.Create, access.Services, api.Stack{Name: stack, PreviewOf: of}) {
		return c.May(access.Create, access.Services, "", of)
	}
	if c.rights.May(access.Create, access.Services, stack) {
		return nil
	}
	if _, ok := v.StackPreviews.One(store.ByName, stack); ok {
		return nil // it is newer than the grant
	}
	// A quota gives nobody rights, and an administrator may have set it for this preview.
	withoutQuotas := v.Only(func(o api.Object) bool { return o.Kind() != api.KindQuota })
	if other := c.knownStacks(withoutQuotas)[strings.ToLower(stack)]; other != "" {
		return c.MayNot("make %s a preview of stack %s: it is the name of another stack. Choose another name", other, of)
	}
	return nil
}

// beginsPreview reports whether an object is a preview of one of the caller's stacks, or the quota that the cluster
// gives it.
func (c *Control) beginsPreview(v *store.View, o api.Object) bool {
	p, ok := o.(*api.StackPreview)
	if q, isQuota := o.(*api.Quota); isQuota {
		p, ok = v.StackPreviews.One(store.ByName, q.Stack)
		ok = ok && q.Equal(p.Limits)
	}
	return ok && c.rights.MayIn(access.Create, access.Services, v.Stack(p.Stack))
}

// onlyInheritsQuota reports whether a preview only gets the changed limits of its real stack. The right to change these
// is checked with the quota.
func onlyInheritsQuota(was, is api.Object) bool {
	a, ok := was.(*api.StackPreview)
	b, _ := is.(*api.StackPreview)
	if !ok || b == nil {
		return false
	}
	same := api.Clone(b)
	same.Meta, same.Limits = a.Meta, a.Limits
	return specs.Same(a, same)
}

// authorizePreview refuses services for a preview that has ended since the caller was let in: they would stay, without
// a quota. If the preview has begun since then, the caller needs the right to change it as a preview.
func (c *Control) authorizePreview(v *store.View, _, s *api.Service) error {
	stack := service.StackOf(v, s.Spec.Labels)
	if !c.rights.KnowsPreview(stack) {
		now := v.Stack(stack)
		if now.IsPreview() && !c.rights.MayIn(access.Create, access.Services, now) && !c.rights.MayIn(access.Update, access.Services, now) {
			return c.MayNot("change service %s: stack %s is a preview of stack %s", s.Spec.Name, stack, now.PreviewOf)
		}
		return nil
	}
	if p, ok := v.StackPreviews.One(store.ByName, stack); !ok || p.Ending {
		return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf("preview %s has ended: deploy it again with --preview", stack))
	}
	return nil
}

// previewFacts are what the audit log shows of a preview.
func previewFacts(p *api.StackPreview) []fact {
	until := ""
	if !p.Until.IsZero() {
		until = p.Until.Format(time.RFC3339)
	}
	return []fact{{"of", p.Of}, {"until", until}}
}
