package service

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/containerd/errdefs"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/service/quota"
)

// A preview inherits the quota of its real stack, and the previews of a stack may together use that quota once more.
// A preview to which an administrator has given a quota of its own is exempt from both rules.

// defaultPreviewTasks limits a preview if the quota of its real stack does not limit tasks.
const defaultPreviewTasks = 20

// InheritQuota gives a preview the limits of its real stack, unless an administrator has set others. It changes p,
// which the caller stores.
func InheritQuota(tx *store.Tx, p *api.StackPreview) error {
	q, ok := tx.Quotas.One(store.ByName, p.Stack)
	if ok && !q.Equal(p.Limits) {
		return nil
	}
	p.Limits = api.QuotaLimits{}
	if theirs, ok := tx.Quotas.One(store.ByName, p.Of); ok {
		p.Limits = theirs.QuotaLimits
	}
	p.Limits.Tasks = cmp.Or(p.Limits.Tasks, defaultPreviewTasks)
	if !ok {
		q = &api.Quota{Meta: api.Meta{ID: api.NewID()}, Stack: p.Stack}
	}
	q = api.Clone(q)
	q.QuotaLimits = p.Limits
	return tx.Put(q)
}

// UpdatePreviewQuotas passes a change of a stack's quota on to its previews.
func UpdatePreviewQuotas(tx *store.Tx, stack string) error {
	for _, p := range inheritingPreviews(&tx.View, stack) {
		next := api.Clone(p)
		if err := errors.Join(InheritQuota(tx, next), tx.Put(next)); err != nil {
			return err
		}
	}
	return nil
}

// inheritingPreviews returns the previews of a stack that have no quota of their own.
func inheritingPreviews(v *store.View, stack string) (out []*api.StackPreview) {
	for p := range v.StackPreviews.All() {
		if p.Of != stack {
			continue
		}
		if q, ok := v.Quotas.One(store.ByName, p.Stack); ok && q.Equal(p.Limits) {
			out = append(out, p)
		}
	}
	return out
}

// sharedQuota returns the quota that a preview shares with the other previews of its real stack, and the names of all
// of them. It returns nil for a stack that shares none.
func sharedQuota(v *store.View, name string) (shared *api.Quota, previews []string) {
	stack := v.Stack(name)
	if !stack.IsPreview() {
		return nil, nil
	}
	for _, p := range inheritingPreviews(v, stack.PreviewOf) {
		previews = append(previews, p.Stack)
	}
	if !slices.Contains(previews, name) {
		return nil, nil
	}
	shared, _ = v.Quotas.One(store.ByName, stack.PreviewOf)
	return shared, previews
}

// withinSharedQuota returns an error if the previews of a stack would together use more than its quota allows. The
// service's use grows from before to after; unstored is the part of that which the transaction does not have yet.
func withinSharedQuota(tx *store.Tx, s *api.Service, before, after, unstored api.QuotaUse) error {
	stack := StackOf(&tx.View, s.Spec.Labels)
	shared, previews := sharedQuota(&tx.View, stack)
	if shared == nil || !quota.Grows(shared.QuotaLimits, before, after) {
		return nil
	}
	all := quota.Sum(stackUses{}.of(&tx.View, previews...), unstored)
	if over := quota.Exceeded(shared.QuotaLimits, all); over != "" {
		return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
			"the previews of stack %s may together use as much as its quota allows, which leaves no room for service %s (%s): "+
				"remove one with 'shoal stack rm', or have an administrator give this one a quota of its own with 'shoal quota set %s'",
			shared.Stack, s.Spec.Name, over, stack))
	}
	return tx.Put(api.Clone(shared)) // see WithinQuota
}
