package buildapi

import (
	"maps"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// limitOf returns the restrictions that the node must enforce during a caller's build, or nil if there are none.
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

// usableStacks returns the stacks whose built images the caller may use in a build for the given stack. nil
// means all stacks.
func usableStacks(c *control.Control, v *store.View, stack string) []string {
	if c.Grant().Scope(stack) == nil {
		return nil
	}
	stacks := map[string]bool{}
	for _, name := range v.Stack(stack).Names() {
		stacks[name] = true
	}
	for other := range v.Services.Keys(store.ByStack) {
		// Nodes check only which stack an image belongs to, so permission to use a single service's images is
		// not enough.
		allImages := access.UseImage(api.BuildDirectory(other) + "/*")
		isAllowed := c.Grant().May(access.Update, access.Services, other) || c.Grant().For(access.Services, stack).Allows(allImages)
		if other != "" && isAllowed {
			stacks[other] = true
		}
	}
	return slices.Sorted(maps.Keys(stacks))
}
