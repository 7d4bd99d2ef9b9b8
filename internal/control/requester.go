package control

import (
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/store"
	"shoal/internal/access"
	"shoal/internal/api"
	"shoal/internal/audit"
	"shoal/service"
	"shoal/service/specs"
)

// SetRequester stores who asked for a service's spec, and what its names can mean. old is nil for a
// new one. Scaling, restarting and stopping a service says nothing about the rest of its spec, and
// what the cluster does by itself was asked for before. Sending the same spec again only adds
// rights.
func (c *Control) SetRequester(v *store.View, s, old *api.Service) {
	by := c.caller.Requester()
	if by == nil {
		return
	}
	by.Scope = c.ScopeIn(v, service.StackOf(v, s.Spec.Labels))
	switch {
	case old == nil:
	case specs.SameButScale(&old.Spec, &s.Spec) && (by.Scope != nil || !specs.Same(&old.Spec, &s.Spec)):
		return
	case by.Scope == nil && old.Scope() != nil && !specs.Same(&old.Spec, &s.Spec) && SameNames(&old.Spec, &s.Spec):
		by.Scope = old.Scope() // a limit for memory says nothing about them
	case by.Scope != nil && sameTasks(&old.Spec, &s.Spec):
		// The tasks keep the volumes that authorizeReach leaves them, also when they start again.
		for _, m := range access.Volumes(&old.Spec) {
			if use := access.UseVolume(m.Source); old.Scope().Allows(use.Name, use.Value) && !by.Scope.Allows(use.Name, use.Value) {
				by.Scope.Allow = append(by.Scope.Allow, use.String())
			}
		}
	}
	s.Requester = by
}

// ScopeIn returns what the names in a spec can mean that the caller writes for a stack; nil for anything.
func (c *Control) ScopeIn(v *store.View, stack string) *api.Scope {
	scope := c.rights.Scope(stack)
	if scope == nil || !slices.ContainsFunc(scope.Stacks, api.IsPattern) {
		return scope
	}
	// Nodes would take a stack such as team--api for a preview, which the pattern team-* does not cover.
	for other := range v.Services.Keys(store.ByStack) {
		mistaken := api.AsPreview(other).IsPreview() && !v.Stack(other).IsPreview()
		if mistaken && !scope.Owns(other) && c.rights.May(access.Update, access.Services, other) {
			scope.Stacks = append(scope.Stacks, other)
		}
	}
	return scope
}

// KeepAuthor is called after SetRequester and SetImageGuard for a spec that the caller did not write, as in a rollback.
// The spec keeps the limits of its author, which is nil if an earlier release did not store it.
func (c *Control) KeepAuthor(v *store.View, s, old *api.Service, author *api.Requester) {
	if author == nil {
		return
	}
	if c.rights.Everything() {
		s.Requester = author
		return
	}
	if old != nil && specs.SameButScale(&old.Spec, &s.Spec) {
		KeepLimits(s, author.Scope, author.GuardedImages) // as with scaling, the caller's own limits do not apply
		return
	}
	// What the cluster does later for the caller must not have the rights of an author who has more.
	by := c.caller.Requester()
	by.Scope = c.ScopeIn(v, service.StackOf(v, s.Spec.Labels))
	if by.Scope != nil && s.Scope() != nil {
		by.Scope = s.Scope() // SetRequester has added the volumes that the tasks keep
	}
	by.GuardedImages = s.Requester.HasGuardedImages()
	s.Requester = by
	KeepLimits(s, author.Scope, author.GuardedImages)
}

// KeepLimits is like KeepAuthor for a spec that has parts from several authors: it adds the limits of one of them.
func KeepLimits(s *api.Service, scope *api.Scope, guardedImages bool) {
	if s.Requester == nil {
		return
	}
	by := api.Clone(s.Requester)
	by.Scope = by.Scope.Intersect(scope)
	by.GuardedImages = by.GuardedImages || guardedImages
	s.Requester = by
}

// SameNames reports whether two specs have the same names, and the same references by name.
func SameNames(a, b *swarm.ServiceSpec) bool {
	names := func(s *swarm.ServiceSpec) any {
		c := s.TaskTemplate.ContainerSpec
		return []any{s.TaskTemplate.Networks, c.Hostname, c.Mounts, c.Secrets, c.Configs, api.HTTPLabels(s.Labels), api.CanaryLabels(s.Labels), s.Labels[api.StackLabel]}
	}
	return specs.Same(names(a), names(b))
}

// OnBehalf returns a Control with all rights, for what the cluster does by itself because of a service's spec.
// The audit log then names the requester.
func (c *Control) OnBehalf(s *api.Service) *Control {
	if s.Requester == nil {
		return c
	}
	return &Control{core: c.core, caller: access.OnBehalfOf(s.Requester)}
}

// AsRequester is like OnBehalf, with the requester's present rights. Its token or login may have
// expired: the request came in time.
func (c *Control) AsRequester(s *api.Service) (*Control, error) {
	v, by := c.View(), c.OnBehalf(s)
	if s.Requester == nil && !c.HasTokens() {
		return by, nil // an earlier release stored it, for somebody with all rights
	}
	if s.Requester == nil { // perhaps for a token that deploys
		g := &access.Grant{Who: "the requester of service " + s.Spec.Name, Role: access.Deploy, Rules: FindRole(v, access.Deploy).Rules}
		if stack := service.StackOf(v, s.Spec.Labels); stack != "" {
			g.Stacks = []string{stack}
		}
		return &Control{core: c.core, rights: withPreviews(v, g)}, nil
	}
	by.caller.Expires = c.Now().Add(time.Minute)
	var err error
	by.rights, err = grantOf(v, by.caller, time.Time{})
	return by, err
}

// MayReturn returns an error if a service must not return to its previous spec by itself, as its HTTP
// routes are for somebody else by now.
func (c *Control) MayReturn(v *store.View, s *api.Service) error {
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
