package control

import (
	"net/mail"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// Webhooks and git-deployed stacks keep the permissions of the login that created them, even after its ID
// token has expired. Human users expect that. A CI job, however, gets a token for only a few minutes
// precisely so that none of its access remains afterward.

// IsJobLogin reports whether a requester logged in with an ID token that does not describe a person, meaning
// that the token has no email address, name or groups. CI platforms issue such tokens to their jobs.
func IsJobLogin(r *api.Requester) bool {
	if r == nil || access.Means(r.Means) != access.Login || len(r.Groups) > 0 {
		return false
	}
	// A login is named after the token's subject if the token has no other name. Some identity providers use
	// the email address as both subject and name.
	_, notEmail := mail.ParseAddress(r.Name)
	return r.Name == r.ID && notEmail != nil
}

// MayOutliveLogin returns an error if the caller is a CI job, because a CI job may not create objects that
// keep its permissions after its login expires. action describes what the job tried to do, and otherwise
// suggests an alternative. A job with the admin role is exempt, because it could create a token anyway.
func (c *Control) MayOutliveLogin(stack, action, otherwise string) error {
	if !IsJobLogin(c.Requester()) || c.rights.Everything() || hasAutoDeploy(c.rights, stack) {
		return nil
	}
	return c.MayNot("%s: that would keep the caller's permissions after the login expires, and this is the login of a CI job "+
		"(its ID token has no email address, name or groups). %s. An administrator can also give the login a role that has %s in its allow list",
		action, otherwise, api.PrivilegeAutoDeploy)
}

// hasAutoDeploy reports whether one of the roles for a stack names api.PrivilegeAutoDeploy. A role that allows
// all privileges does not count, because it was written with the privileges of containers in mind.
func hasAutoDeploy(rights *access.Grant, stack string) bool {
	return rights != nil && rights.For(access.Services, stack).Names(api.Privilege{Name: api.PrivilegeAutoDeploy})
}

// OutlivesJobLogin reports whether a stack's webhook or git deployment has the permissions of a CI job whose roles do
// not name api.PrivilegeAutoDeploy.
func OutlivesJobLogin(v *store.View, r *api.Requester, stack string) bool {
	if !IsJobLogin(r) {
		return false
	}
	for _, issuer := range issuersOf(v) {
		if issuer.URL == r.Issuer {
			rights, err := grantOfClaims(v, &issuer, access.OnBehalfOf(r))
			return err != nil || !hasAutoDeploy(rights, stack)
		}
	}
	return true
}
