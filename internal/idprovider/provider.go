// Package idprovider gets ID tokens from an OpenID Connect provider, for the command line and for the web console.
package idprovider

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/coreos/go-oidc/v3/oidc"
	"golang.org/x/oauth2"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

// Provider is the OIDC identity provider that issues the ID tokens of a login.
type Provider struct {
	Issuer   string
	ClientID string
	Scopes   []string `json:",omitempty"`
	CA       string   `json:",omitempty"` // PEM; "" means the system's trusted root certificates
	// RefreshToken is used to get a new ID token without user interaction.
	RefreshToken secret.Value `json:",omitzero"`
}

// providerTime is the timeout for each request to an identity provider.
const providerTime = 20 * time.Second

// within returns a context that carries the HTTP client for requests to the identity provider.
func (p *Provider) within(ctx context.Context) (context.Context, error) {
	c := &http.Client{Timeout: providerTime}
	if p.CA != "" {
		roots := x509.NewCertPool()
		if !roots.AppendCertsFromPEM([]byte(p.CA)) {
			return nil, errors.New("cannot parse the root certificate of the identity provider")
		}
		transport := http.DefaultTransport.(*http.Transport).Clone()
		transport.TLSClientConfig = &tls.Config{RootCAs: roots}
		c.Transport = transport
	}
	return oidc.ClientContext(ctx, c), nil
}

// config discovers the identity provider's endpoints and returns the OAuth2 configuration.
func (p *Provider) config(ctx context.Context) (*oauth2.Config, error) {
	found, err := oidc.NewProvider(ctx, p.Issuer)
	if err != nil {
		return nil, fmt.Errorf("discover the login endpoints of %s: %w", p.Issuer, err)
	}
	var offer struct {
		Scopes []string `json:"scopes_supported"`
	}
	if err := found.Claims(&offer); err != nil {
		return nil, fmt.Errorf("discover the login endpoints of %s: %w", p.Issuer, err)
	}
	scopes := p.Scopes
	if len(scopes) == 0 {
		scopes = slices.DeleteFunc([]string{oidc.ScopeOpenID, "profile", "email", "groups", oidc.ScopeOfflineAccess}, func(s string) bool {
			// some providers reject unknown scopes
			return s != oidc.ScopeOpenID && len(offer.Scopes) > 0 && !slices.Contains(offer.Scopes, s)
		})
	}
	endpoint := found.Endpoint()
	// Send the client ID in the request parameters, as every public OAuth client does, because there is no
	// client secret.
	endpoint.AuthStyle = oauth2.AuthStyleInParams
	return &oauth2.Config{ClientID: p.ClientID, Endpoint: endpoint, Scopes: scopes}, nil
}

// LogIn runs the OAuth device flow, in which a user logs in with a browser on any device, and returns the ID
// token. The show callback tells the user where to log in.
func (p *Provider) LogIn(ctx context.Context, show func(*oauth2.DeviceAuthResponse)) (string, error) {
	ctx, err := p.within(ctx)
	if err != nil {
		return "", err
	}
	config, err := p.config(ctx)
	if err != nil {
		return "", err
	}
	if config.Endpoint.DeviceAuthURL == "" {
		// Some identity providers, such as those of CI platforms, do not support the OAuth device flow.
		return "", fmt.Errorf("%s does not support the device flow (device_authorization_endpoint)", p.Issuer)
	}
	device, err := config.DeviceAuth(ctx)
	if err != nil {
		return "", fmt.Errorf("start the device login at %s: %w", p.Issuer, err)
	}
	show(device)
	token, err := config.DeviceAccessToken(ctx, device)
	if err != nil {
		return "", fmt.Errorf("log in at %s: %w", p.Issuer, err)
	}
	return p.take(token)
}

// Renew uses the refresh token to get a new ID token from the identity provider.
func (p *Provider) Renew(ctx context.Context) (string, error) {
	ctx, err := p.within(ctx)
	if err != nil {
		return "", err
	}
	config, err := p.config(ctx)
	if err != nil {
		return "", err
	}
	token, err := config.TokenSource(ctx, &oauth2.Token{RefreshToken: p.RefreshToken.Reveal()}).Token()
	if err != nil {
		return "", err
	}
	return p.take(token)
}

func (p *Provider) take(token *oauth2.Token) (string, error) {
	if token.RefreshToken != "" {
		p.RefreshToken = secret.New(token.RefreshToken)
	}
	id, _ := token.Extra("id_token").(string)
	if id == "" {
		return "", fmt.Errorf("%s did not send an ID token: the client %s needs the scope openid", p.Issuer, p.ClientID)
	}
	return id, nil
}

// TokenExpiry returns when an ID token expires, or the zero time if the string is not an ID token. It does
// not verify the token.
func TokenExpiry(token string) time.Time {
	parts := strings.Split(token, ".")
	if len(parts) != 3 {
		return time.Time{}
	}
	payload, err := base64.RawURLEncoding.DecodeString(parts[1])
	if err != nil {
		return time.Time{}
	}
	var claims struct {
		Expiry float64 `json:"exp"`
	}
	if json.Unmarshal(payload, &claims) != nil || claims.Expiry == 0 {
		return time.Time{}
	}
	return time.Unix(int64(claims.Expiry), 0)
}
