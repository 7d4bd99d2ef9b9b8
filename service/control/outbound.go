package control

import (
	"context"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/outbound"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// This file decides which outgoing connections are subject to the address restrictions of package outbound.

// IsGuarded reports whether the caller is forbidden to make the cluster connect to loopback or link-local
// addresses for a stack. stack is "" for a request that does not concern a stack.
func (c *Control) IsGuarded(stack string) bool {
	rights := c.rights
	if stack != "" {
		rights = rights.For(access.Services, stack)
	}
	return rights != nil && !rights.LogOnly && !rights.Allows(api.Privilege{Name: api.PrivilegeHostNetwork})
}

// GuardsImages reports whether connections to the registries in the caller's service spec are subject to the
// outbound address restrictions. old is nil for a new service. The result depends on who chose the
// registries. A restricted caller may keep using a registry that an administrator chose, and an administrator
// does not approve a registry merely by changing another field.
func (c *Control) GuardsImages(v *store.View, old *api.Service, spec *swarm.ServiceSpec) bool {
	isGuarded := c.IsGuarded(orchestrator.StackOf(v, spec.Labels))
	if old == nil || AddsRegistry(&old.Spec, spec) {
		return isGuarded
	}
	if !old.Requester.HasGuardedImages() {
		return false
	}
	choosesImages := !slices.Equal(api.ImagesOf(&old.Spec), api.ImagesOf(spec)) || specs.Same(&old.Spec, spec)
	return isGuarded || !choosesImages
}

// AddsRegistry reports whether a spec has an image from a registry that an earlier spec did not use.
func AddsRegistry(old, next *swarm.ServiceSpec) bool {
	return slices.ContainsFunc(api.ImagesOf(next), func(image string) bool {
		return !slices.ContainsFunc(api.ImagesOf(old), func(known string) bool { return api.ImageHost(known) == api.ImageHost(image) })
	})
}

// SetImageGuard records in a service whether connections to its image registries are barred from loopback and
// link-local addresses (see GuardsImages). An automatic image update keeps the previous value, no matter who
// triggered it, because such an update does not choose a registry.
func (c *Control) SetImageGuard(v *store.View, s, old *api.Service, isAutomatic bool) {
	if s.Requester == nil || c.caller.Requester() == nil {
		return
	}
	by := *s.Requester // copy it, because the stored service may share the same Requester
	if isAutomatic {
		by.GuardedImages = old.Requester.HasGuardedImages()
	} else {
		by.GuardedImages = c.GuardsImages(v, old, &s.Spec)
	}
	s.Requester = &by
}

// LimitImages returns a context with the outbound address restrictions for the leader's requests to the
// registries in a service spec.
func (c *Control) LimitImages(ctx context.Context, spec *swarm.ServiceSpec, guarded bool) context.Context {
	return outbound.WithLimit(ctx, c.View().ImageLimit(c.leaderID(), spec, guarded))
}

// LimitImage returns a context with the outbound address restrictions for the leader's registry requests
// about an image that the caller names outside of a service spec.
func (c *Control) LimitImage(ctx context.Context, image string) context.Context {
	return outbound.WithLimit(ctx, c.RegistryLimit(c.leaderID(), "", api.ImageHost(image)))
}

// RegistryLimit returns the outbound address restrictions for a node's connections to registries that the
// caller names for a stack.
func (c *Control) RegistryLimit(nodeID, stack string, registries ...string) *api.OutboundLimit {
	if !c.IsGuarded(stack) {
		return nil
	}
	return c.View().RegistryLimit(nodeID, registries...)
}

func (c *Control) leaderID() string {
	if c.Members == nil {
		return ""
	}
	return c.Members.Leader()
}
