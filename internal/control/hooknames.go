package control

import (
	"sync"

	"shoal/cluster/store"
	"shoal/internal/access"
)

// The names of webhooks are unique in the cluster, and the default name of a stack's webhook is the stack's name. As with
// other objects, a caller who is limited to stacks cannot take the names of another stack. If a stack appears only after
// its name was taken, its webhook gets another default name.

// MayNameHook returns an error if the caller may not give a name to a new webhook of a stack.
func (c *Control) MayNameHook(v *store.View, name, stack string) error {
	why := c.whyHookNameIsForeign(v, name, stack)
	if why == "" {
		return nil
	}
	return c.MayNot("create hook %s: %s. Choose another --name, such as %s_%[1]s", name, why, stack)
}

// DefaultHookName returns the name for a webhook of a stack, given the name of the service or stack that it updates.
func (c *Control) DefaultHookName(v *store.View, target, stack string) string {
	if c.whyHookNameIsForeign(v, target, stack) != "" {
		return stack + "_" + target
	}
	// The other stack's webhook may be older than this stack, and the caller may be unable to remove it.
	if h, taken := v.Hooks.One(store.ByName, target); taken && h.Stack != stack && stack != "" {
		return stack + "_" + target
	}
	return target
}

// whyHookNameIsForeign returns "" if the caller may use a name.
func (c *Control) whyHookNameIsForeign(v *store.View, name, stack string) string {
	if name == stack || c.rights.Everywhere(access.Create, access.Services) {
		return ""
	}
	known := sync.OnceValue(func() map[string]string { return c.knownStacks(v) })
	if other := stackIn(name+"_", stack, known); other != "" {
		return "this name is reserved for stack " + other
	}
	return ""
}
