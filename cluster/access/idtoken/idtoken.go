// Package idtoken verifies the ID tokens of OpenID Connect providers.
package idtoken

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"

	"github.com/shoal-cluster/shoal/cluster/access"
)

// maxToken is the maximum size of an ID token. It is large enough for a user who is in several hundred groups.
const maxToken = 32 << 10

// ErrProviderUnavailable means that an OIDC provider cannot be reached and its signing keys are not cached.
var ErrProviderUnavailable = errors.New("the provider does not answer")

// Verifier verifies OIDC ID tokens. It caches the signing keys of the providers.
type Verifier struct {
	now func() time.Time

	mu   sync.Mutex
	keys map[source]*keys
}

// source identifies where an OIDC provider's signing keys are fetched from: the issuer URL and its CA certificate.
type source struct{ issuer, ca string }

// New returns a Verifier with an empty key cache.
func New(now func() time.Time) *Verifier { return &Verifier{now: now, keys: map[source]*keys{}} }

// Is reports whether a string has the form of an OIDC ID token (a JWT), as opposed to one of the cluster's
// own API tokens.
func Is(text string) bool { return strings.Count(text, ".") == 2 }

// algorithms returns the accepted JWT signature algorithms, which are only the public-key algorithms.
// Accepting symmetric algorithms or "none" would let anyone forge tokens.
func algorithms() []string {
	return []string{
		oidc.RS256, oidc.RS384, oidc.RS512, oidc.ES256, oidc.ES384, oidc.ES512, oidc.PS256, oidc.PS384, oidc.PS512, oidc.EdDSA,
	}
}

// Verify verifies an ID token from one of the accepted issuers, and returns the caller that the token identifies.
func (v *Verifier) Verify(ctx context.Context, accepted []access.Issuer, text string) (access.Caller, error) {
	if len(text) > maxToken {
		return access.Caller{}, fmt.Errorf("the ID token has %d bytes, but at most %d are allowed: "+
			"configure the OIDC provider to list fewer groups in the token", len(text), maxToken)
	}
	name, err := issuerOf(text)
	if err != nil {
		return access.Caller{}, err
	}
	n := slices.IndexFunc(accepted, func(i access.Issuer) bool { return i.URL == name })
	if n < 0 {
		return access.Caller{}, fmt.Errorf("the cluster does not accept logins from the OIDC issuer %q", name)
	}
	issuer := &accepted[n]
	k, err := v.keysOf(issuer, accepted)
	if err != nil {
		return access.Caller{}, err
	}
	checked := &attempt{keys: k}
	token, err := oidc.NewVerifier(issuer.URL, checked, &oidc.Config{ClientID: issuer.ClientID, SupportedSigningAlgs: algorithms(), Now: v.now}).Verify(ctx, text)
	var expired *oidc.TokenExpiredError
	switch {
	case errors.Is(checked.err, ErrProviderUnavailable):
		return access.Caller{}, fmt.Errorf("%s: %w", issuer.URL, checked.err)
	case errors.As(err, &expired):
		return access.Caller{}, fmt.Errorf("the login expired at %s: log in again with \"shoal login\"", expired.Expiry.Format(time.RFC3339))
	case err != nil:
		return access.Caller{}, fmt.Errorf("the ID token of %s is not valid: %s", issuer.URL, strings.TrimPrefix(err.Error(), "oidc: "))
	case token.Subject == "":
		return access.Caller{}, fmt.Errorf("the ID token of %s does not identify a user: the claim sub is missing", issuer.URL)
	}
	claims := map[string]any{}
	if err := token.Claims(&claims); err != nil {
		return access.Caller{}, fmt.Errorf("read the claims of the ID token of %s: %w", issuer.URL, err)
	}
	c := issuer.Person(token.Subject, claims)
	c.Expires = token.Expiry
	return c, nil
}

// issuerOf returns the issuer that an ID token names, without verifying the token.
func issuerOf(text string) (string, error) {
	parts := strings.Split(text, ".")
	if len(parts) != 3 {
		return "", errors.New("the token is not an OIDC ID token")
	}
	payload, err := base64.RawURLEncoding.DecodeString(parts[1])
	var claims struct {
		Issuer string `json:"iss"`
	}
	if err == nil {
		err = json.Unmarshal(payload, &claims)
	}
	if err != nil {
		return "", errors.New("the ID token cannot be read: check that you copied all of it")
	}
	return claims.Issuer, nil
}

func (v *Verifier) keysOf(i *access.Issuer, accepted []access.Issuer) (*keys, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	from := source{i.URL, i.CA}
	if k := v.keys[from]; k != nil {
		return k, nil
	}
	k, err := newKeys(from, v.now)
	if err != nil {
		return nil, err
	}
	// Drop the cached keys of issuer settings that have since been changed or removed.
	maps.DeleteFunc(v.keys, func(s source, _ *keys) bool {
		return !slices.ContainsFunc(accepted, func(i access.Issuer) bool { return s == source{i.URL, i.CA} })
	})
	v.keys[from] = k
	return k, nil
}

// attempt wraps a key set and records its error, because the OIDC library returns only the error's text.
type attempt struct {
	keys oidc.KeySet
	err  error
}

// VerifySignature implements oidc.KeySet.
func (a *attempt) VerifySignature(ctx context.Context, token string) (payload []byte, err error) {
	payload, a.err = a.keys.VerifySignature(ctx, token)
	return payload, a.err
}
