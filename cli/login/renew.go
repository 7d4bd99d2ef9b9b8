package login

import (
	"context"
	"errors"
	"fmt"
	"time"

	"golang.org/x/oauth2"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/internal/idprovider"
)

// renewBefore is how long before its expiry an ID token is renewed, so that the token stays valid for a whole
// request.
const renewBefore = time.Minute

// Renew replaces an ID token that is about to expire, and updates the login's Docker CLI configuration with
// the new token.
func (l *Login) Renew(ctx context.Context) error {
	if l.Provider == nil || time.Until(idprovider.TokenExpiry(l.Token.Reveal())) > renewBefore {
		return nil
	}
	again := fmt.Sprintf("log in again with \"shoal login --name %s\"", l.Name)
	if l.Provider.RefreshToken.IsZero() {
		if time.Until(idprovider.TokenExpiry(l.Token.Reveal())) > 0 {
			return nil
		}
		return fmt.Errorf("the login %s has expired, and %s did not issue a refresh token: %s", l.Name, l.Provider.Issuer, again)
	}
	token, err := l.Provider.Renew(ctx)
	if err != nil {
		// Another command may have renewed the login at the same time, and many identity providers accept a
		// refresh token only once.
		if other, err := Read(l.Name); err == nil && time.Until(idprovider.TokenExpiry(other.Token.Reveal())) > renewBefore {
			*l = *other
			return nil
		}
		return fmt.Errorf("the login %s cannot be renewed: %w; %s", l.Name, err, again)
	}
	l.Token = secret.New(token)
	return l.Store()
}

// AtProvider logs the user in at the first identity provider that the cluster accepts and that supports
// interactive logins.
func AtProvider(
	ctx context.Context, accepted []api.LoginIssuer, ca string, show func(*oauth2.DeviceAuthResponse),
) (*idprovider.Provider, secret.Value, error) {
	var failed []error
	for _, i := range accepted {
		p, asked := &idprovider.Provider{Issuer: i.Issuer, ClientID: i.ClientID, Scopes: i.Scopes, CA: ca}, false
		token, err := p.LogIn(ctx, func(d *oauth2.DeviceAuthResponse) {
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
