// Package applogin is the managers' part of the login in front of routes. It decides who gets a session, and signs it. It
// reads only the manager's own copy of the state, so it works without a quorum.
package applogin

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/access/appsession"
	"github.com/shoal-cluster/shoal/cluster/access/idtoken"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/lb/route"
	"github.com/shoal-cluster/shoal/service/control"
)

// tokenLag is how long a new token may take to reach this manager. The wait also slows down the guessing of tokens.
const tokenLag = time.Second

var errNotManager = errdefs.ErrUnavailable.WithMessage("this node is not a manager")

// Authority gives out the sessions of routes with a login.
type Authority struct {
	state  func() *control.Control
	nodeID func() string
	people *idtoken.Verifier
	codes  codes
}

// New returns an Authority. state returns this node's copy of the cluster state, or nil while the node is no manager.
func New(state func() *control.Control, nodeID func() string) *Authority {
	return &Authority{state: state, nodeID: nodeID, people: idtoken.New(time.Now)}
}

// IssueCode returns the code with which the browser of a console user gets a session at the attempt's host. It fails unless
// that host has a route with a login which admits the user, so the caller may redirect the browser there.
func (a *Authority) IssueCode(ctx context.Context, token string, attempt appsession.Attempt) (code string, isPreview bool, _ error) {
	c := a.state()
	if c == nil {
		return "", false, errNotManager
	}
	login := loginAt(c.View(), attempt)
	if login == nil || len(attempt.Challenge) != len(appsession.ChallengeOf("")) {
		return "", false, errdefs.ErrNotFound.WithMessage("this link does not come from a route that has the cluster's login and names its domain")
	}
	session, err := a.admit(ctx, token, attempt.Host, appsession.Audience{Stack: login.Stack, IsPreview: login.IsPreview})
	if err != nil {
		return "", false, err
	}
	return a.codes.add(a.nodeID(), attempt, session, c.Now()), login.IsPreview, nil
}

func loginAt(v *store.View, attempt appsession.Attempt) *route.Login {
	s, exists := v.Services.Get(attempt.Service)
	if !exists {
		return nil
	}
	routed := control.RouteService(s)
	routed.Labels, routed.IsPreview = v.RouteLabels(s), v.Stack(routed.Stack).IsPreview()
	return route.LoginAt(routed, attempt.Host)
}

// Answer exchanges a code or a token for a session.
func (a *Authority) Answer(ctx context.Context, q appsession.Request) (appsession.Answer, error) {
	c := a.state()
	if c == nil {
		return appsession.Answer{}, errNotManager
	}
	if q.Token.IsZero() {
		return a.codes.redeem(q, c.Now()), nil
	}
	session, err := a.admit(ctx, q.Token.Reveal(), "", q.Audience)
	if errdefs.IsUnauthorized(err) || errdefs.IsPermissionDenied(err) {
		return appsession.Answer{Refusal: err.Error(), IsForbidden: errdefs.IsPermissionDenied(err)}, nil
	}
	return appsession.Answer{Session: session}, err
}

// admit returns a signed session if the owner of a token belongs to an audience.
func (a *Authority) admit(ctx context.Context, token, host string, audience appsession.Audience) (secret.Value, error) {
	c, caller, err := a.authenticate(ctx, token)
	if err != nil {
		return secret.Value{}, err
	}
	// The stamp is taken before the permissions are checked, so a concurrent change can only end the session.
	v := c.View()
	if v.Cluster() == nil {
		return secret.Value{}, errNotManager
	}
	signer, err := appsession.NewSigner(v.Cluster(), v.Roles.All())
	if err != nil {
		return secret.Value{}, err
	}
	session := appsession.Session{Audience: audience, Host: host, User: caller.Name}
	session.Stamp, session.Expires = validity(v, signer, caller, c.Now())
	if err := mayEnter(c, caller, audience); err != nil {
		return secret.Value{}, err
	}
	signed, err := session.Sign(signer.Key)
	return secret.New(signed), err
}

func mayEnter(c *control.Control, caller access.Caller, audience appsession.Audience) error {
	user, err := c.As(caller)
	if err != nil {
		return err
	}
	verb := access.Update
	if audience.IsPreview {
		verb = access.Read
	}
	return user.May(verb, access.Services, "", audience.Stack)
}

// validity returns the stamp of a caller's session, and the time at which the session expires with the caller's credential.
func validity(v *store.View, signer *appsession.Signer, caller access.Caller, now time.Time) (stamp string, expires time.Time) {
	expires = now.Add(appsession.Lifetime)
	limit := func(end time.Time) {
		if !end.IsZero() && end.Before(expires) {
			expires = end
		}
	}
	if caller.Means == access.Login {
		limit(caller.Expires)
		return signer.IssuerStamp(caller.Issuer), expires
	}
	token, exists := v.Tokens.Get(caller.ID)
	if !exists {
		return "", now
	}
	limit(token.Expires)
	if caller.SecretFingerprint != access.SecretFingerprint(token.Hash) {
		limit(token.OldUntil)
	}
	return signer.TokenStamp(token), expires
}

// authenticate returns the owner of a token or an ID token, and the state that knows the owner.
func (a *Authority) authenticate(ctx context.Context, token string) (*control.Control, access.Caller, error) {
	for deadline := time.Now().Add(tokenLag); ; {
		c := a.state()
		if c == nil {
			return nil, access.Caller{}, errNotManager
		}
		if idtoken.Is(token) {
			caller, err := a.identifyPerson(ctx, c, token)
			return c, caller, err
		}
		caller, err := c.Authenticate(token)
		if !errors.Is(err, control.ErrUnknownToken) || time.Now().After(deadline) || !notify.Sleep(ctx, tokenLag/10) {
			return c, caller, err
		}
	}
}

func (a *Authority) identifyPerson(ctx context.Context, c *control.Control, token string) (access.Caller, error) {
	caller, err := a.people.Verify(ctx, c.Issuers(), token)
	switch {
	case errors.Is(err, idtoken.ErrProviderUnavailable):
		return caller, fmt.Errorf("cannot check the ID token: %w", err)
	case err != nil:
		return caller, control.Unauthenticated("%v", err)
	}
	return caller, nil
}
