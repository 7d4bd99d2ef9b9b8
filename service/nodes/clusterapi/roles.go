package clusterapi

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// maxRules limits the number of rules in a role. The limit is higher than any handwritten role needs.
const maxRules = 100

// SetRole creates or replaces a role. The new rules apply immediately to all tokens with that role.
func SetRole(ctx context.Context, c *control.Control, role api.Role) error {
	if role.Name == "" || len(role.Name) > control.MaxFileName || !control.FileName.MatchString(role.Name) {
		return control.Invalid(
			"invalid role name %q: must be 1 to %d characters of [a-zA-Z0-9-_.], and begin and end with a letter or digit",
			role.Name,
			control.MaxFileName,
		)
	}
	if len(role.Rules) > maxRules {
		return control.Invalid("role %s has %d rules, but at most %d are allowed", role.Name, len(role.Rules), maxRules)
	}
	if err := access.CheckRole(&role); err != nil {
		return control.Invalid("%v", err)
	}
	return c.Update(ctx, func(tx *store.Tx) error {
		role.Meta = api.Meta{ID: api.NewID()}
		if old, ok := tx.Roles.One(store.ByName, role.Name); ok {
			role.Meta = old.Meta
		}
		return tx.Put(&role)
	})
}

// Roles returns all roles, starting with the built-in roles.
func Roles(c *control.Control) []api.Role {
	own := []api.Role{}
	for r := range c.View().Roles.All() {
		own = append(own, *r)
	}
	slices.SortFunc(own, func(a, b api.Role) int { return cmp.Compare(a.Name, b.Name) })
	return append(control.BuiltInRoles(c.View()), own...)
}

// RemoveRole removes a role. It fails if the role is built in, or if a token or an OIDC role mapping still uses it.
func RemoveRole(ctx context.Context, c *control.Control, name string) error {
	return c.Update(ctx, func(tx *store.Tx) error {
		r, ok := tx.Roles.One(store.ByName, name)
		if !ok {
			if control.FindRole(&tx.View, name) != nil {
				return control.Invalid("role %s is built in and cannot be removed", name)
			}
			return control.NotFound(api.KindRole, name)
		}
		for t := range tx.Tokens.All() {
			if t.Role == name {
				return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf("role %s is in use by token %s: "+
					"remove the token first with \"shoal token rm %[2]s\"", name, t.Name))
			}
		}
		if who := control.MappedRole(&tx.View, name); who != "" {
			return errdefs.ErrFailedPrecondition.WithMessage(fmt.Sprintf("role %s is assigned to OIDC logins that match %s: "+
				"remove that mapping first with \"shoal swarm update --oidc-role-rm %[2]s:%[1]s\"", name, who))
		}
		return tx.Delete(api.KindRole, r.ID)
	})
}
