package control

import (
	"context"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/store"
	"shoal/internal/access"
	"shoal/internal/api"
	"shoal/internal/outbound"
	"shoal/service"
	"shoal/service/specs"
)

// This file decides which connections pass the guard of package outbound.

// IsGuarded reports whether the addresses that the caller names for a stack must not be loopback or link-local ones.
// stack is "" for a request that concerns no stack.
func (c *Control) IsGuarded(stack string) bool {
	rights := c.rights
	if stack != "" {
		rights = rights.For(access.Services, stack)
	}
	return rights != nil && !rights.LogOnly && !rights.Allows(api.Privilege{Name: api.PrivilegeHostNetwork})
}

// GuardsImages reports whether the registries of a spec that the caller sends are guarded. old is nil for a new
// service. It depends on who chose the registries: a limited caller may keep using one that an administrator chose,
// and an administrator who changes another field does not approve the registry.
func (c *Control) GuardsImages(v *store.View, old *api.Service, spec *swarm.ServiceSpec) bool {
	isGuarded := c.IsGuarded(service.StackOf(v, spec.Labels))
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

// SetImageGuard stores the result of GuardsImages with a service's requester. An automatic image update chooses no
// registry, whoever has triggered it.
func (c *Control) SetImageGuard(v *store.View, s, old *api.Service, isAutomatic bool) {
	if s.Requester == nil || c.caller.Requester() == nil {
		return
	}
	by := *s.Requester // the stored service may share it
	if isAutomatic {
		by.GuardedImages = old.Requester.HasGuardedImages()
	} else {
		by.GuardedImages = c.GuardsImages(v, old, &s.Spec)
	}
	s.Requester = &by
}

// LimitImages returns the context for the leader's requests to the registries of a spec.
func (c *Control) LimitImages(ctx context.Context, spec *swarm.ServiceSpec, guarded bool) context.Context {
	return outbound.WithLimit(ctx, c.View().ImageLimit(c.leaderID(), spec, guarded))
}

// LimitImage returns the context for the leader's requests about an image that the caller names outside of a spec.
func (c *Control) LimitImage(ctx context.Context, image string) context.Context {
	return outbound.WithLimit(ctx, c.RegistryLimit(c.leaderID(), "", api.ImageHost(image)))
}

// RegistryLimit returns the limit for a node's connections to registries that the caller names for a stack.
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
