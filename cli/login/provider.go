package login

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

	"shoal/internal/api"
	"shoal/internal/secret"
)

// Provider is where a login gets its ID tokens.
type Provider struct {
	Issuer   string
	ClientID string
	Scopes   []string `json:",omitempty"`
	CA       string   `json:",omitempty"` // PEM; "" for the roots that this machine trusts
	// RefreshToken gets another ID token, without the person.
	RefreshToken secret.Value `json:",omitzero"`
}

// providerTime limits each request to a provider.
const providerTime = 20 * time.Second

// within returns the context for requests to the provider.
func (p *Provider) within(ctx context.Context) (context.Context, error) {
	c := &http.Client{Timeout: providerTime}
	if p.CA != "" {
		roots := x509.NewCertPool()
		if !roots.AppendCertsFromPEM([]byte(p.CA)) {
			return nil, errors.New("the root certificate of the provider cannot be read")
		}
		transport := http.DefaultTransport.(*http.Transport).Clone()
		transport.TLSClientConfig = &tls.Config{RootCAs: roots}
		c.Transport = transport
	}
	return oidc.ClientContext(ctx, c), nil
}

// config asks the provider for its addresses.
func (p *Provider) config(ctx context.Context) (*oauth2.Config, error) {
	found, err := oidc.NewProvider(ctx, p.Issuer)
	if err != nil {
		return nil, fmt.Errorf("ask %s how to log in: %w", p.Issuer, err)
	}
	var offer struct {
		Scopes []string `json:"scopes_supported"`
	}
	if err := found.Claims(&offer); err != nil {
		return nil, fmt.Errorf("ask %s how to log in: %w", p.Issuer, err)
	}
	scopes := p.Scopes
	if len(scopes) == 0 {
		scopes = slices.DeleteFunc([]string{oidc.ScopeOpenID, "profile", "email", "groups", oidc.ScopeOfflineAccess}, func(s string) bool {
			return s != oidc.ScopeOpenID && len(offer.Scopes) > 0 && !slices.Contains(offer.Scopes, s) // some refuse what they do not know
		})
	}
	endpoint := found.Endpoint()
	endpoint.AuthStyle = oauth2.AuthStyleInParams // as for all clients without a secret
	return &oauth2.Config{ClientID: p.ClientID, Endpoint: endpoint, Scopes: scopes}, nil
}

// logIn has a person log in with a browser on any device, and returns the ID token. show tells them
// where.
func (p *Provider) logIn(ctx context.Context, show func(*oauth2.DeviceAuthResponse)) (string, error) {
	ctx, err := p.within(ctx)
	if err != nil {
		return "", err
	}
	config, err := p.config(ctx)
	if err != nil {
		return "", err
	}
	if config.Endpoint.DeviceAuthURL == "" {
		return "", fmt.Errorf("%s does not support the device flow (device_authorization_endpoint)", p.Issuer) // such as those of continuous integration
	}
	device, err := config.DeviceAuth(ctx)
	if err != nil {
		return "", fmt.Errorf("begin to log in at %s: %w", p.Issuer, err)
	}
	show(device)
	token, err := config.DeviceAccessToken(ctx, device)
	if err != nil {
		return "", fmt.Errorf("log in at %s: %w", p.Issuer, err)
	}
	return p.take(token)
}

// renew returns another ID token.
func (p *Provider) renew(ctx context.Context) (string, error) {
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
		return "", fmt.Errorf("%s has sent no ID token: the client %s needs the scope openid", p.Issuer, p.ClientID)
	}
	return id, nil
}

// TokenExpiry returns when an ID token expires; the zero time if it is none. It does not verify
// the token.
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

// renewBefore is how long before its end an ID token is renewed, so that it lasts for a request.
const renewBefore = time.Minute

// Renew replaces an ID token that is about to expire, also for docker.
func (l *Login) Renew(ctx context.Context) error {
	if l.Provider == nil || time.Until(TokenExpiry(l.Token.Reveal())) > renewBefore {
		return nil
	}
	again := fmt.Sprintf("log in again with \"shoal login --name %s\"", l.Name)
	if l.Provider.RefreshToken.IsZero() {
		if time.Until(TokenExpiry(l.Token.Reveal())) > 0 {
			return nil
		}
		return fmt.Errorf("the login %s has expired, and %s gave nothing to renew it with: %s", l.Name, l.Provider.Issuer, again)
	}
	token, err := l.Provider.renew(ctx)
	if err != nil {
		// Another command may have renewed it at the same time: many providers accept a refresh
		// token only once.
		if other, err := Read(l.Name); err == nil && time.Until(TokenExpiry(other.Token.Reveal())) > renewBefore {
			*l = *other
			return nil
		}
		return fmt.Errorf("the login %s cannot be renewed: %w; %s", l.Name, err, again)
	}
	l.Token = secret.New(token)
	return l.Store()
}

// AtProvider finds the provider that people can log in at among those that a cluster accepts, and
// has them do so.
func AtProvider(ctx context.Context, accepted []api.LoginIssuer, ca string, show func(*oauth2.DeviceAuthResponse)) (*Provider, secret.Value, error) {
	var failed []error
	for _, i := range accepted {
		p, asked := &Provider{Issuer: i.Issuer, ClientID: i.ClientID, Scopes: i.Scopes, CA: ca}, false
		token, err := p.logIn(ctx, func(d *oauth2.DeviceAuthResponse) {
			asked = true
			show(d)
		})
		if err == nil || asked || ctx.Err() != nil {
			return p, secret.New(token), err
		}
		failed = append(failed, err)
	}
	return nil, secret.Value{}, errors.Join(failed...)
}
