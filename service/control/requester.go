package control

import (
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/audit"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// SetRequester records who requested a service's spec, and the scope in which the names in the spec are
// resolved. old is nil for a new service. Scaling, restarting or stopping a service keeps the previous
// requester, because these actions do not approve the rest of the spec. So do the cluster's automatic
// changes. Resending an unchanged spec can only add permissions.
func (c *Control) SetRequester(v *store.View, s, old *api.Service) {
	by := c.caller.Requester()
	if by == nil {
		return
	}
	by.Scope = c.ScopeIn(v, orchestrator.StackOf(v, s.Spec.Labels))
	switch {
	case old == nil:
	case specs.SameButScale(&old.Spec, &s.Spec) && (by.Scope != nil || !specs.Same(&old.Spec, &s.Spec)):
		return
	case by.Scope == nil && old.Scope() != nil && !specs.Same(&old.Spec, &s.Spec) && SameNames(&old.Spec, &s.Spec):
		// Keep the previous restrictions on which objects the spec may refer to. An unrelated change, such as
		// a new memory limit, does not mean that the caller approves those references.
		by.Scope = old.Scope()
	case by.Scope != nil && sameTasks(&old.Spec, &s.Spec):
		// Keep allowing the volumes that the service's unchanged tasks already use, so that the tasks can
		// still mount them after a restart; see authorizeTaskPrivileges.
		for _, m := range access.Volumes(&old.Spec) {
			if use := access.UseVolume(m.Source); old.Scope().Allows(use.Name, use.Value) && !by.Scope.Allows(use.Name, use.Value) {
				by.Scope.Allow = append(by.Scope.Allow, use.String())
			}
		}
	}
	s.Requester = by
}

// ScopeIn returns the scope that limits which objects the names in the caller's spec for a stack may refer
// to. nil means no limit.
func (c *Control) ScopeIn(v *store.View, stack string) *api.Scope {
	scope := c.rights.Scope(stack)
	if scope == nil || !slices.ContainsFunc(scope.Stacks, api.IsPattern) {
		return scope
	}
	// Nodes would mistake a stack such as team--api for a preview environment, which the pattern team-* does
	// not cover. List such stacks explicitly.
	for other := range v.Services.Keys(store.ByStack) {
		mistaken := api.AsPreview(other).IsPreview() && !v.Stack(other).IsPreview()
		if mistaken && !scope.Owns(other) && c.rights.May(access.Update, access.Services, other) {
			scope.Stacks = append(scope.Stacks, other)
		}
	}
	return scope
}

// KeepAuthor preserves the restrictions of a spec's original author when the caller applies a spec that
// someone else wrote, as in a rollback. Call it after SetRequester and SetImageGuard. author is nil if it is
// unknown.
func (c *Control) KeepAuthor(v *store.View, s, old *api.Service, author *api.Requester) {
	if author == nil {
		return
	}
	if c.rights.Everything() {
		s.Requester = author
		return
	}
	if old != nil && specs.SameButScale(&old.Spec, &s.Spec) {
		// Apply only the restrictions of the spec's original author. As with scaling a service, the caller's
		// own restrictions do not apply.
		KeepLimits(s, author.Scope, author.GuardedImages)
		return
	}
	// Later automatic actions on the caller's behalf must not get the permissions of a more privileged author.
	by := c.caller.Requester()
	by.Scope = c.ScopeIn(v, orchestrator.StackOf(v, s.Spec.Labels))
	if by.Scope != nil && s.Scope() != nil {
		// Use the access restrictions that SetRequester has stored, because they also allow the volumes that
		// the service's tasks already use.
		by.Scope = s.Scope()
	}
	by.GuardedImages = s.Requester.HasGuardedImages()
	s.Requester = by
	KeepLimits(s, author.Scope, author.GuardedImages)
}

// KeepLimits adds the access restrictions of one author to a service whose spec has parts from several
// authors. KeepAuthor does the same for a spec with a single author.
func KeepLimits(s *api.Service, scope *api.Scope, guardedImages bool) {
	if s.Requester == nil {
		return
	}
	by := api.Clone(s.Requester)
	by.Scope = by.Scope.Intersect(scope)
	by.GuardedImages = by.GuardedImages || guardedImages
	s.Requester = by
}

// SameNames reports whether two service specs define the same names and refer to the same objects by name.
func SameNames(a, b *swarm.ServiceSpec) bool {
	names := func(s *swarm.ServiceSpec) any {
		c := s.TaskTemplate.ContainerSpec
		return []any{
			s.TaskTemplate.Networks,
			c.Hostname,
			c.Mounts,
			c.Secrets,
			c.Configs,
			api.HTTPLabels(s.Labels),
			api.CanaryLabels(s.Labels),
			s.Labels[api.StackLabel],
		}
	}
	return specs.Same(names(a), names(b))
}

// OnBehalf returns an unrestricted handle on the cluster state (Control) for changes that the cluster makes
// automatically because of a service's spec. The audit log attributes these changes to the user who requested
// the spec.
func (c *Control) OnBehalf(s *api.Service) *Control {
	if s.Requester == nil {
		return c
	}
	return &Control{core: c.core, caller: access.OnBehalfOf(s.Requester)}
}

// AsRequester returns a handle on the cluster state (Control) for automatic changes to a service, limited to
// the current permissions of the user who requested the service's spec. The expiry of that user's token or
// login is ignored, because the original request was made while it was valid.
func (c *Control) AsRequester(s *api.Service) (*Control, error) {
	v, by := c.View(), c.OnBehalf(s)
	if s.Requester == nil && !c.HasTokens() {
		return by, nil // the requester is unknown, but without tokens the caller must have been an administrator
	}
	if s.Requester == nil { // the requester is unknown, so assume a token with the deploy role
		g := &access.Grant{Who: "the requester of service " + s.Spec.Name, Role: access.Deploy, Rules: FindRole(v, access.Deploy).Rules}
		if stack := orchestrator.StackOf(v, s.Spec.Labels); stack != "" {
			g.Stacks = []string{stack}
		}
		return &Control{core: c.core, rights: withPreviews(v, g)}, nil
	}
	by.caller.Expires = c.Now().Add(time.Minute)
	var err error
	by.rights, err = grantOf(v, by.caller, time.Time{})
	return by, err
}

// MayRollBack returns an error if a service must not be rolled back automatically, because the HTTP routes of
// its previous spec now belong to someone else, or because it may not rejoin its previous group of sidecars.
func (c *Control) MayRollBack(v *store.View, s *api.Service) error {
	if err := c.mayRejoinGroup(v, s); err != nil {
		return err
	}
	if s.PreviousRequester == nil || s.PreviousRequester.Scope == nil {
		return nil
	}
	was := api.Clone(s)
	was.Spec, was.Requester = *s.Previous, s.PreviousRequester
	g := access.InScope("the previous version", was.Requester.Scope)
	return (&Control{core: c.core, rights: withPreviews(v, g)}).authorizeRoutes(v, s, was)
}

// RecordRollback adds an automatic rollback to the audit log, with the name of the requester whose
// update failed.
func (c *Control) RecordRollback(tx *store.Tx, was, is *api.Service) error {
	d, ok := describe(&tx.View, was, is)
	if !ok {
		return nil
	}
	e := c.OnBehalf(was).caller.Entry("rollback", d.kind, d.name)
	e.ID, e.Stack, e.Changes = d.id, d.stack, d.Changes
	return audit.Record(tx, []api.AuditEntry{e})
}
