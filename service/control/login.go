package control

import (
	"fmt"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// issuersOf returns the OpenID Connect providers that the cluster accepts.
func issuersOf(v *store.View) []access.Issuer {
	cl := v.Cluster()
	if cl == nil {
		return nil
	}
	list, err := access.ParseIssuers(cl.Spec.Labels[api.OIDCLabel])
	if err != nil {
		return nil // not expected, because the settings were validated before they were stored
	}
	return list
}

// Issuers returns the OpenID Connect providers that the cluster accepts.
func (c *Control) Issuers() []access.Issuer { return issuersOf(c.View()) }

// CheckIssuers returns an error if new settings for OpenID Connect name roles that do not exist.
func CheckIssuers(v *store.View, was, is *swarm.Spec) error {
	text := is.Labels[api.OIDCLabel]
	if text == "" || text == was.Labels[api.OIDCLabel] {
		return nil
	}
	list, err := access.ParseIssuers(text)
	if err != nil {
		return Invalid("label %s: %v", api.OIDCLabel, err)
	}
	for _, i := range list {
		for _, m := range i.Mappings() {
			if FindRole(v, m.Role) == nil {
				return Invalid(
					"unknown role %q for %s=%s: the available roles are %s; create other roles with \"shoal role set\"",
					m.Role,
					m.Claim,
					m.Value,
					strings.Join(RoleNames(v), ", "),
				)
			}
			if err := CheckRoleIsKnown(v, m.Role); err != nil {
				return err
			}
		}
	}
	return nil
}

// grantOfLogin returns the permissions of a user or CI job that logged in with OpenID Connect. They are the
// union of all roles that the token's claims currently map to.
func grantOfLogin(v *store.View, caller access.Caller, now time.Time) (*access.Grant, error) {
	if !now.Before(caller.Expires) {
		return nil, Unauthenticated("the login of %s expired at %s: log in again with \"shoal login\"", caller.Name, caller.Expires.Format(time.RFC3339))
	}
	for _, i := range issuersOf(v) {
		if i.URL == caller.Issuer {
			return grantOfClaims(v, &i, caller)
		}
	}
	return nil, Unauthenticated("the cluster no longer accepts logins from the identity provider %s", caller.Issuer)
}

func grantOfClaims(v *store.View, i *access.Issuer, caller access.Caller) (*access.Grant, error) {
	var grants []*access.Grant
	var roles []string
	for _, m := range i.Mappings() {
		if !m.Fits(caller) { // check this first: most mappings do not match, and this code runs for every request
			continue
		}
		r := FindRole(v, m.Role)
		if r == nil {
			continue
		}
		role := m.Role
		if len(m.Stacks) > 0 {
			role += " in stack " + strings.Join(m.Stacks, ", ")
		}
		roles = append(roles, role)
		grants = append(grants, &access.Grant{
			Who: fmt.Sprintf("%s (role %s)", caller.Name, role), Role: m.Role, Rules: r.Rules, Stacks: m.Stacks, Allow: r.Allow, LogOnly: r.LogOnly,
		})
	}
	if len(grants) == 0 {
		return nil, errdefs.ErrPermissionDenied.WithMessage(i.NoRole(caller))
	}
	return access.Any(fmt.Sprintf("%s (roles %s)", caller.Name, strings.Join(roles, "; ")), grants), nil
}

// MappedRole returns a "claim=value" mapping that gives a role to OpenID Connect logins, or "" if no mapping
// uses the role.
func MappedRole(v *store.View, role string) string {
	for _, i := range issuersOf(v) {
		for _, m := range i.Mappings() {
			if m.Role == role {
				return m.Claim + "=" + m.Value
			}
		}
	}
	return ""
}
