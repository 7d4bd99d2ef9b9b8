package buildapi

import (
	"maps"
	"slices"

	"shoal/cluster/store"
	"shoal/internal/access"
	"shoal/internal/api"
	"shoal/internal/control"
)

// limitOf returns what the node has to enforce in a caller's build; nil for nothing.
func limitOf(c *control.Control, v *store.View, r *api.BuildRequest, nodeID string) *api.BuildLimit {
	limit := &api.BuildLimit{
		Outbound: c.RegistryLimit(nodeID, r.Stack, slices.Sorted(maps.Keys(r.Logins))...),
		Stacks:   usableStacks(c, v, r.Stack),
	}
	if limit.Outbound == nil && limit.Stacks == nil {
		return nil
	}
	return limit
}

// usableStacks returns the stacks whose built images the caller may use in a build for a stack; nil for all.
func usableStacks(c *control.Control, v *store.View, stack string) []string {
	if c.Grant().Scope(stack) == nil {
		return nil
	}
	stacks := map[string]bool{}
	for _, name := range v.Stack(stack).Names() {
		stacks[name] = true
	}
	for other := range v.Services.Keys(store.ByStack) {
		// Nodes check only the stack of an image, so the privilege for a single service's images is not enough.
		allImages := access.UseImage(api.BuildDirectory(other) + "/*")
		isAllowed := c.Grant().May(access.Update, access.Services, other) || c.Grant().For(access.Services, stack).Allows(allImages)
		if other != "" && isAllowed {
			stacks[other] = true
		}
	}
	return slices.Sorted(maps.Keys(stacks))
}
