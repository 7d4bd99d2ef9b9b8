package control

import (
	"net/mail"

	"shoal/internal/access"
	"shoal/internal/api"
)

// Webhooks and git stacks keep the rights of a login after its ID token has expired. People expect that. A CI job gets
// a token for a few minutes precisely so that nothing of its access remains afterward.

// IsJobLogin reports whether a requester logged in with an ID token that describes no person: one without an email
// address, a name and groups. CI platforms issue such tokens to their jobs.
func IsJobLogin(r *api.Requester) bool {
	if r == nil || access.Means(r.Means) != access.Login || len(r.Groups) > 0 {
		return false
	}
	// The name of a login is its subject if the token has no other. Some providers use the email address for both.
	_, notEmail := mail.ParseAddress(r.Name)
	return r.Name == r.ID && notEmail != nil
}

// MayOutliveLogin returns an error if the caller is a CI job, which may not store something that keeps its rights.
// action says what it has tried, and otherwise what it can do instead. A job with all rights could create a token anyway.
func (c *Control) MayOutliveLogin(action, otherwise string) error {
	if !IsJobLogin(c.Requester()) || c.rights.Everything() {
		return nil
	}
	return c.MayNot("%s: that would keep its rights after the login expires, and this is the login of a CI job "+
		"(its ID token has no email address, name or groups). %s", action, otherwise)
}
