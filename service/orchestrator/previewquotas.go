package orchestrator

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/rules/quota"
)

// A preview environment inherits the quota of the stack that it was created from. In addition, all previews
// of a stack together may use at most the amount of that quota, separately from the stack itself. A preview
// to which an administrator has given its own quota is exempt from both rules.

// defaultPreviewTasks is the task limit of a preview environment whose parent stack has no quota on tasks.
const defaultPreviewTasks = 20

// InheritQuota gives a preview environment the quota limits of its parent stack, unless an administrator has
// set different limits for the preview. It modifies p, and the caller must store p.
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

// UpdatePreviewQuotas applies a change of a stack's quota to the preview environments of that stack.
func UpdatePreviewQuotas(tx *store.Tx, stack string) error {
	for _, p := range inheritingPreviews(&tx.View, stack) {
		next := api.Clone(p)
		if err := errors.Join(InheritQuota(tx, next), tx.Put(next)); err != nil {
			return err
		}
	}
	return nil
}

// inheritingPreviews returns the preview environments of a stack that inherit the stack's quota instead of
// having their own.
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

// sharedQuota returns the quota that a preview environment shares with the other previews of its parent
// stack, and the names of all these previews. It returns nil if the named stack does not share a quota.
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

// withinSharedQuota returns an error if the preview environments of a stack would together exceed the stack's
// quota. before and after are the service's resource usage before and after the change. unstored is the part
// of that usage that has not been written to the transaction yet.
func withinSharedQuota(tx *store.Tx, s *api.Service, before, after, unstored api.QuotaUse) error {
	stack := StackOf(&tx.View, s.Spec.Labels)
	shared, previews := sharedQuota(&tx.View, stack)
	if shared == nil || !quota.Grows(shared.QuotaLimits, before, after) {
		return nil
	}
	all := quota.Sum(stackUses{}.of(&tx.View, previews...), unstored)
	if over := quota.Exceeded(shared.QuotaLimits, all); over != "" {
		return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf(
			"the previews of stack %s share the limits of its quota, which leaves no room for service %s (%s): "+
				"remove a preview with 'shoal stack rm', or ask an administrator to give this preview its own quota with 'shoal quota set %s'",
			shared.Stack, s.Spec.Name, over, stack))
	}
	// Write the unchanged quota object back, so that the transactions of concurrent requests conflict and
	// cannot exceed the quota together; see WithinQuota.
	return tx.Put(api.Clone(shared))
}
