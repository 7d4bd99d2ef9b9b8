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
	"shoal/service/quota"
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
	if c.rights.May(access.Create, access.Services, stack) {
		return nil
	}
	if err := c.May(access.Create, access.Services, "", of); err != nil {
		return err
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
	return ok && (c.rights.May(access.Create, access.Services, p.Of) || c.rights.May(access.Create, access.Services, p.Stack))
}

// authorizePreview refuses services for a preview that has ended since the caller was let in: they would stay, without
// a quota.
func (c *Control) authorizePreview(v *store.View, _, s *api.Service) error {
	stack := service.StackOf(v, s.Spec.Labels)
	if !c.rights.KnowsPreview(stack) {
		return nil
	}
	if p, ok := v.StackPreviews.One(store.ByName, stack); !ok || p.Ending {
		return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf("preview %s has ended: deploy it again with --preview", stack))
	}
	return nil
}

// previewsWithinQuota returns an error if the previews of a stack would together use more than the stack's own quota
// allows it. Those to which an administrator gave another quota do not count.
func previewsWithinQuota(tx *store.Tx, was, is *api.Service) error {
	v := &tx.View
	own, ok := v.StackPreviews.One(store.ByName, service.StackOf(v, is.Spec.Labels))
	if !ok || !hasGivenQuota(v, own) {
		return nil
	}
	limit, ok := v.Quotas.One(store.ByName, own.Of)
	if !ok {
		return nil
	}
	var all api.QuotaUse
	for p := range v.StackPreviews.All() {
		if p.Of == own.Of && hasGivenQuota(v, p) {
			all = quota.Sum(all, service.QuotaStatus(v, &api.Quota{Stack: p.Stack}).Used)
		}
	}
	var before api.QuotaUse
	if was != nil && service.StackOf(v, was.Spec.Labels) == own.Stack {
		before = service.QuotaUse(v, was)
	}
	if !quota.Grows(limit.QuotaLimits, before, service.QuotaUse(v, is)) {
		return nil
	}
	if over := quota.Exceeded(limit.QuotaLimits, all); over != "" {
		return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
			"the previews of stack %s may together use as much as its quota allows, which leaves no room for service %s (%s): remove one with 'shoal stack rm', or have an administrator give this one a quota of its own with 'shoal quota set %s'",
			own.Of, is.Spec.Name, over, own.Stack))
	}
	return tx.Put(api.Clone(limit)) // of two requests that do not fit together, the second is decided anew
}

func hasGivenQuota(v *store.View, p *api.StackPreview) bool {
	q, ok := v.Quotas.One(store.ByName, p.Stack)
	return ok && q.Equal(p.Limits)
}

// previewFacts are what the audit log shows of a preview.
func previewFacts(p *api.StackPreview) []fact {
	until := ""
	if !p.Until.IsZero() {
		until = p.Until.Format(time.RFC3339)
	}
	return []fact{{"of", p.Of}, {"until", until}}
}
