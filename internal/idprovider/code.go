package idprovider

import (
	"context"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"
)

// CodeFlow implements the OAuth authorization code flow (RFC 6749, 4.1, with PKCE). The user's browser is
// redirected to the identity provider, which redirects it back with a code.
type CodeFlow struct {
	provider Provider
	config   *oauth2.Config
	client   *http.Client
}

// ErrNoCodeFlow means that the identity provider does not support browser logins. The providers of CI
// platforms are an example.
var ErrNoCodeFlow = errors.New("the provider does not support the authorization code flow (authorization_endpoint)")

// CodeFlow discovers the identity provider's endpoints and returns an authorization code flow that uses them.
func (p Provider) CodeFlow(ctx context.Context) (*CodeFlow, error) {
	ctx, err := p.within(ctx)
	if err != nil {
		return nil, err
	}
	config, err := p.config(ctx)
	if err != nil {
		return nil, err
	}
	if config.Endpoint.AuthURL == "" {
		return nil, ErrNoCodeFlow
	}
	// A browser renews its login through its session at the identity provider, so it needs no refresh token.
	config.Scopes = slices.DeleteFunc(slices.Clone(config.Scopes), func(s string) bool { return s == oidc.ScopeOfflineAccess })
	client, _ := ctx.Value(oauth2.HTTPClient).(*http.Client)
	return &CodeFlow{p, config, client}, nil
}

// Attempt holds the state of one browser login.
type Attempt struct {
	Redirect string // URL that the identity provider redirects the browser to
	// Nonce and Verifier are random values for one login: the OpenID Connect nonce and the PKCE code verifier.
	Nonce, Verifier string
}

// Address returns the identity provider's URL to redirect the browser to. If silent is true, the provider
// does not prompt the user, and fails the login if a prompt would be needed.
func (f *CodeFlow) Address(a Attempt, state string, silent bool) string {
	options := []oauth2.AuthCodeOption{oidc.Nonce(a.Nonce), oauth2.S256ChallengeOption(a.Verifier)}
	if silent {
		options = append(options, oauth2.SetAuthURLParam("prompt", "none"))
	}
	return f.at(a).AuthCodeURL(state, options...)
}

// Token exchanges the authorization code from the browser for an ID token. It does not verify the token's signature.
func (f *CodeFlow) Token(ctx context.Context, a Attempt, code string) (string, error) {
	token, err := f.at(a).Exchange(oidc.ClientContext(ctx, f.client), code, oauth2.VerifierOption(a.Verifier))
	if err != nil {
		return "", fmt.Errorf("log in at %s: %w", f.provider.Issuer, err)
	}
	p := f.provider
	id, err := p.take(token)
	if err != nil {
		return "", err
	}
	if claimsOf(id).Nonce != a.Nonce {
		return "", fmt.Errorf("%s sent an ID token that belongs to a different login attempt (nonce)", p.Issuer)
	}
	return id, nil
}

func (f *CodeFlow) at(a Attempt) *oauth2.Config {
	c := *f.config
	c.RedirectURL = a.Redirect
	return &c
}

// TokenIssuer returns the issuer claim of an ID token, or "" if the string is not an ID token. It does not
// verify the token.
func TokenIssuer(token string) string { return claimsOf(token).Issuer }

type claims struct {
	Issuer string `json:"iss"`
	Nonce  string `json:"nonce"`
}

func claimsOf(token string) (c claims) {
	if parts := strings.Split(token, "."); len(parts) == 3 {
		if payload, err := base64.RawURLEncoding.DecodeString(parts[1]); err == nil {
			_ = json.Unmarshal(payload, &c) // an invalid payload leaves the claims empty, so they match nothing
		}
	}
	return c
}
