package control

import (
	"sync"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// Webhook names are unique in the cluster, and the default name of a stack's webhook is the stack's name. As
// with other objects, a caller who is limited to certain stacks cannot take a name that belongs to another
// stack. If a stack is created after a webhook has taken its name, the stack's own webhook gets a different
// default name.

// MayNameHook returns an error if the caller may not use this name for a new webhook of a stack.
func (c *Control) MayNameHook(v *store.View, name, stack string) error {
	why := c.whyHookNameIsForeign(v, name, stack)
	if why == "" {
		return nil
	}
	return c.MayNot("create hook %s: %s. Choose another --name, such as %s_%[1]s", name, why, stack)
}

// DefaultHookName returns the default name for a stack's webhook, given the name of the service or stack that
// the webhook updates.
func (c *Control) DefaultHookName(v *store.View, target, stack string) string {
	if c.whyHookNameIsForeign(v, target, stack) != "" {
		return stack + "_" + target
	}
	// Another stack's webhook may have taken the name before this stack existed, and the caller may not be
	// allowed to remove that webhook.
	if h, taken := v.Hooks.One(store.ByName, target); taken && h.Stack != stack && stack != "" {
		return stack + "_" + target
	}
	return target
}

// whyHookNameIsForeign returns the reason why a webhook name belongs to another stack, or "" if the caller
// may use the name.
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
