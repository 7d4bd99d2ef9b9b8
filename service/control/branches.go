package control

import (
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// grantOfBranch returns the permissions of a git branch. They follow the current settings of the original stack, and
// the current permissions of the user who has made these settings.
func grantOfBranch(v *store.View, caller access.Caller, now time.Time) (*access.Grant, error) {
	preview := v.Stack(caller.ID)
	original, ok := v.GitStacks.One(store.ByName, preview.PreviewOf)
	if !ok {
		return nil, Unauthenticated("branch %s no longer has a preview of a stack that deploys from git", caller.Name)
	}
	var owner access.Caller
	if original.Requester != nil {
		owner = access.OnBehalfOf(original.Requester)
		owner.Expires = now.Add(onBehalfLoginTTL)
	}
	rights, err := grantOf(v, owner, now)
	if err != nil {
		return nil, err
	}
	allowed := slices.DeleteFunc(slices.Clone(original.PreviewAllow), func(entry string) bool {
		return !hasPrivilege(v, rights, original.Stack, access.ParsePrivilege(entry))
	})
	return rights.ForBranch(caller.Name, preview, allowed), nil
}

// MayAllowBranches returns an error unless the caller's own services in a stack could have a privilege.
func (c *Control) MayAllowBranches(stack, entry string) error {
	if hasPrivilege(c.View(), c.rights, stack, access.ParsePrivilege(entry)) {
		return nil
	}
	return c.MayNot("allow %s for previews: an administrator can allow it with --allow %[1]s", entry)
}

// hasPrivilege reports whether a grant allows a privilege in a stack, or needs none because it covers the named object.
func hasPrivilege(v *store.View, g *access.Grant, stack string, p api.Privilege) bool {
	if g.For(access.Services, stack).Allows(p) {
		return true
	}
	switch p.Name {
	case string(access.Secrets), string(access.Configs):
		f, ok := v.Files(api.Kind(p.Name)).One(store.ByName, p.Value)
		return ok && g.May(access.Update, access.Kind(p.Name), f.Spec.Labels[api.StackLabel])
	case string(access.Networks):
		n, ok := v.Networks.One(store.ByName, p.Value)
		return ok && (n.Spec.Labels[api.StackLabel] == "" || g.May(access.Update, access.Networks, n.Spec.Labels[api.StackLabel]))
	case api.UseVolume:
		return !api.IsPattern(p.Value) && nameUniqueToStack(p.Value, stack)
	}
	return false
}

// remedyFor says how the caller can get a privilege.
func (c *Control) remedyFor(p api.Privilege) string {
	if c.caller.Means == access.Branch {
		return "the stack's owner can allow it with --preview-allow " + p.String()
	}
	return "an administrator can allow it with --allow " + p.String()
}
