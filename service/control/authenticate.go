package control

import (
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// RoleNames returns the names of all roles, starting with the built-in roles.
func RoleNames(v *store.View) (names []string) {
	for _, r := range BuiltInRoles(v) {
		names = append(names, r.Name)
	}
	for r := range v.Roles.All() {
		names = append(names, r.Name)
	}
	return names
}

// ErrUnknownToken means that this manager does not know a token. The token may have been created so recently
// that it has not been replicated yet.
var ErrUnknownToken = errdefs.ErrUnauthenticated.WithMessage("no such token: the token was removed, its secret was replaced, or " +
	"it was not copied completely")

// Authenticate verifies a token secret and returns the caller that it identifies.
func (c *Control) Authenticate(text string) (access.Caller, error) {
	secret, err := access.ParseSecret(text)
	if err != nil {
		return access.Caller{}, Unauthenticated("%v", err)
	}
	t, ok := c.View().Tokens.Get(secret.ID)
	now := c.Now()
	if !ok || t.Certificate || !secret.Matches(t.Hash) && !(now.Before(t.OldUntil) && secret.Matches(t.OldHash)) {
		return access.Caller{}, ErrUnknownToken
	}
	return access.Caller{Means: access.Token, ID: t.ID, Name: t.Name, SecretFingerprint: access.SecretFingerprint(secret.Hash())}, notExpired(t, now)
}

// notReplaced returns an error if the token secret that a caller authenticated with is no longer valid,
// because the token has been rotated since then.
func notReplaced(t *api.Token, caller access.Caller, now time.Time) error {
	if shown := caller.SecretFingerprint; shown == "" || shown == access.SecretFingerprint(t.Hash) ||
		now.Before(t.OldUntil) && shown == access.SecretFingerprint(t.OldHash) {
		return nil
	}
	return Unauthenticated("the secret of token %s was replaced: use the new secret that \"shoal token rotate\" printed", t.Name)
}

// HasTokens reports whether any client can authenticate without a certificate, that is, with an API token or
// through an OIDC issuer.
func (c *Control) HasTokens() bool {
	if len(c.Issuers()) > 0 {
		return true
	}
	for t := range c.View().Tokens.All() {
		if !t.Certificate {
			return true
		}
	}
	return false
}
