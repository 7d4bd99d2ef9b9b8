package control

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// This file gives callers the same permissions in a preview environment as in its parent stack, and prevents
// them from gaining additional permissions through previews.

// withPreviews extends a caller's permissions to the existing preview environments.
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

// MayPreview returns an error if the caller may not create a stack as a preview environment of another stack.
// The caller gains permissions in the preview, so its name must not belong to another stack or be reserved by
// a role.
func (c *Control) MayPreview(v *store.View, of, stack string) error {
	if !c.rights.MayIn(access.Create, access.Services, api.Stack{Name: stack, PreviewOf: of}) {
		return c.May(access.Create, access.Services, "", of)
	}
	if c.rights.May(access.Create, access.Services, stack) {
		return nil
	}
	if _, ok := v.StackPreviews.One(store.ByName, stack); ok {
		return nil // the preview was created after the caller's permissions were computed
	}
	// Ignore quotas. A quota does not grant permissions, and an administrator may have set one for this very preview.
	withoutQuotas := v.Only(func(o api.Object) bool { return o.Kind() != api.KindQuota })
	if other := c.knownStacks(withoutQuotas)[strings.ToLower(stack)]; other != "" {
		return c.MayNot("make %s a preview of stack %s: it is the name of another stack. Choose another name", other, of)
	}
	return nil
}

// MayReadData returns an error unless the caller may read the volumes of a stack, as "shoal cp" does. Whoever deploys a
// preview environment with a copy of them can read them, too.
func (c *Control) MayReadData(stack string) error {
	if err := c.May(access.Exec, access.Services, "", stack); err != nil {
		return fmt.Errorf("%w; a preview with the data of stack %s needs that right", err, stack)
	}
	return nil
}

// WithBranchAllowances returns a copy of a preview environment that also has what --preview-allow gives the previews of
// its original stack.
func WithBranchAllowances(v *store.View, p *api.StackPreview) api.StackPreview {
	all := *p
	if original, isFromGit := v.GitStacks.One(store.ByName, p.Of); isFromGit {
		all.Allowed = slices.Concat(p.Allowed, original.PreviewAllow)
	}
	return all
}

// beginsPreview reports whether an object is the record of a preview environment of one of the caller's
// stacks, or the resource quota or git settings that the cluster creates for such a preview environment.
func (c *Control) beginsPreview(v *store.View, o api.Object) bool {
	p, ok := o.(*api.StackPreview)
	if q, isQuota := o.(*api.Quota); isQuota {
		p, ok = v.StackPreviews.One(store.ByName, q.Stack)
		ok = ok && q.Equal(p.Limits)
	}
	if g, isFromGit := o.(*api.GitStack); isFromGit && g.PreviewOf != "" {
		p, ok = v.StackPreviews.One(store.ByName, g.Stack)
	}
	return ok && c.rights.MayIn(access.Create, access.Services, v.Stack(p.Stack))
}

// onlyInheritsQuota reports whether the only change to a preview environment is that it inherits new limits
// from its parent stack. Permission for that change is checked on the quota object.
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

// authorizePreview rejects services for a preview environment that was removed after the caller's permissions
// were computed, because the services would remain without a quota. If the preview was created since then,
// the caller needs permission to change the stack as a preview.
func (c *Control) authorizePreview(v *store.View, _, s *api.Service) error {
	stack := orchestrator.StackOf(v, s.Spec.Labels)
	if p, ok := v.StackPreviews.One(store.ByName, stack); ok && p.HasData && !c.rights.May(access.Exec, access.Services, p.Of) {
		return c.MayReadData(p.Of)
	}
	if !c.rights.KnowsPreview(stack) {
		now := v.Stack(stack)
		if now.IsPreview() && !c.rights.MayIn(access.Create, access.Services, now) && !c.rights.MayIn(access.Update, access.Services, now) {
			return c.MayNot("change service %s: stack %s is a preview of stack %s", s.Spec.Name, stack, now.PreviewOf)
		}
		return nil
	}
	if p, ok := v.StackPreviews.One(store.ByName, stack); !ok || p.Ending {
		return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf("preview %s has expired or was removed: deploy it again with --preview", stack))
	}
	return nil
}

// previewFacts returns the fields of a preview environment that the audit log shows.
func previewFacts(p *api.StackPreview) []fact {
	until := ""
	if !p.Until.IsZero() {
		until = p.Until.Format(time.RFC3339)
	}
	data := ""
	if p.HasData {
		data = "copied"
	}
	return []fact{{"of", p.Of}, {"until", until}, {"data", data}, {"allowed", strings.Join(p.Allowed, ", ")}}
}
