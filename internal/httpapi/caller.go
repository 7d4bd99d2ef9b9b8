package httpapi

import (
	"context"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"errors"
	"net"
	"net/http"
	"os"
	"strings"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/access/idtoken"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/control/feature"
)

// way describes how a request reached this node. The zero value means an unauthenticated connection.
type way int

const (
	onSocket    way = iota + 1 // the API's unix socket
	fromManager                // another manager forwarded it
	overNetwork                // TLS, with a client certificate or a token
)

// caller is who sent a request, and how.
type caller struct {
	access.Caller
	way way
	// pid is the ID of the process at the other end of the Unix socket, or 0.
	pid int32
	// welcome lifts the limits for unauthenticated connections. It is called once a client without a
	// certificate has presented a valid token.
	welcome func()
	// refusal is the error returned for every request of a client whose certificate was revoked.
	refusal error
}

type callerKey struct{}

func callerOf(ctx context.Context) caller {
	c, _ := ctx.Value(callerKey{}).(caller)
	return c
}

func withCaller(ctx context.Context, c caller) context.Context {
	return context.WithValue(ctx, callerKey{}, c)
}

// administrator returns the caller for the local Unix socket, which has all permissions.
func administrator() caller {
	return caller{way: onSocket, Caller: access.Caller{Means: access.Socket}}
}

// limited reports whether the caller's permissions depend on a token, login or certificate that can be revoked.
func (c caller) limited() bool {
	return c.Means == access.Token || c.Means == access.Login || c.Means == access.Certificate && c.ID != ""
}

// identify authenticates API clients by their type of connection. A client that can open the Unix socket gets
// all permissions. All other clients remain unauthenticated.
func identify(ctx context.Context, conn net.Conn) context.Context {
	switch conn := conn.(type) {
	case *net.UnixConn:
		c := administrator()
		c.Name, c.pid = peerOf(conn)
		c.Node = hostname()
		return withCaller(ctx, c)
	case *tls.Conn:
		if under, ok := conn.NetConn().(*clientConn); ok {
			c := caller{welcome: under.liftLimits}
			c.Node = hostname()
			if under.removed != nil {
				c.refusal = errdefs.ErrUnauthenticated.WithMessage(under.removed.Error() + `: ask an administrator for a new client certificate ("shoal client-cert")`)
			}
			return withCaller(ctx, c)
		}
	}
	return ctx
}

// callerHeader is the HTTP header that identifies the caller of a forwarded request. Only managers can set
// it, because any value that a client sends is replaced.
const callerHeader = "Shoal-Caller"

// setForwarded adds the caller's identity to a request that is forwarded to the leader.
func setForwarded(r *http.Request, c caller) {
	r.Header.Del("Authorization")
	text, err := json.Marshal(c.Caller)
	if err != nil || c.Means == "" {
		r.Header.Del(callerHeader)
		return
	}
	r.Header.Set(callerHeader, base64.StdEncoding.EncodeToString(text))
}

// forwardedCaller reads the caller's identity that setForwarded added to a request. If the header is missing,
// the caller is the forwarding manager itself, which has all permissions.
func forwardedCaller(r *http.Request) (caller, error) {
	c := caller{way: fromManager}
	text := r.Header.Get(callerHeader)
	if text == "" {
		return c, nil
	}
	raw, err := base64.StdEncoding.DecodeString(text)
	if err == nil {
		err = json.Unmarshal(raw, &c.Caller)
	}
	if err != nil || c.Means == "" {
		return c, errors.New("cannot parse the " + callerHeader + " header that the forwarding manager sent")
	}
	return c, nil
}

const bearer = "Bearer "

// authenticate sets the request's caller to the owner of its bearer token. The local socket needs no token,
// but a token sent there limits the caller to that token's permissions.
func (s *server) authenticate(r *request) error {
	c := callerOf(r.Context())
	text, ok := strings.CutPrefix(r.Header.Get("Authorization"), bearer)
	switch {
	case c.way == fromManager:
		return nil // The forwarding manager has already authenticated the request.
	case !ok && c.way == overNetwork && c.Means == "":
		return errdefs.ErrUnauthenticated.WithMessage("no token and no client certificate: run \"shoal login\" to add credentials " +
			"to the client's configuration")
	case !ok:
		return r.notePerson(c)
	}
	identify := s.identifyToken
	if idtoken.Is(text) {
		identify = s.identifyPerson
	}
	known, err := identify(r.Context(), text)
	if err != nil {
		return err
	}
	if c.welcome != nil {
		c.welcome()
	}
	known.From, known.Node = c.From, c.Node
	c.Caller = known
	r.Request = r.WithContext(withCaller(r.Context(), c))
	r.Header = r.Header.Clone()
	r.Header.Del("Authorization") // Remove the token so that it is not passed to Docker Engine or to another manager.
	return nil
}

var errNoTokens = errdefs.ErrUnavailable.WithMessage("this node is not a manager and cannot check tokens: " +
	"use the address of a manager, or connect to the local socket without a token")

// tokenLag is how long a token, certificate or webhook may take to reach this manager after the leader created it.
const tokenLag = time.Second

func (s *server) identifyToken(ctx context.Context, text string) (known access.Caller, err error) {
	state := s.awaitState(ctx, func(state *control.Control) bool {
		known, err = state.Authenticate(text)
		return !errors.Is(err, control.ErrUnknownToken)
	})
	if state == nil {
		return access.Caller{}, errNoTokens
	}
	return known, err
}

// awaitState calls the function found on this manager's copy of the cluster state, and returns that copy. It
// returns nil if this node is not a manager. A raft follower may lag behind the leader, so awaitState retries
// for up to tokenLag until found returns true.
func (s *server) awaitState(ctx context.Context, found func(*control.Control) bool) *control.Control {
	ctx, cancel := context.WithTimeout(ctx, tokenLag)
	defer cancel()
	look := time.NewTicker(leaderPollInterval)
	defer look.Stop()
	for {
		state := s.node.Replica()
		if state == nil || found(state) || s.node.Control() != nil {
			return state
		}
		select {
		case <-look.C:
		case <-ctx.Done():
			return state
		}
	}
}

// hostname returns the name under which this node appears in the audit log.
func hostname() string {
	name, _ := os.Hostname()
	return name
}

// identifyPerson verifies an OpenID Connect ID token and returns the caller that the token identifies.
func (s *server) identifyPerson(ctx context.Context, text string) (access.Caller, error) {
	c := s.node.Replica()
	if c == nil {
		return access.Caller{}, errNoTokens
	}
	known, err := s.logins.Verify(ctx, c.Issuers(), text)
	switch {
	case errors.Is(err, idtoken.ErrProviderUnavailable):
		return known, unavailable("cannot check the ID token: %v", err)
	case err != nil:
		return known, errdefs.ErrUnauthenticated.WithMessage(err.Error())
	}
	return known, nil
}

// loginOffer tells unauthenticated clients where they can log in. It returns the URL and client ID of each
// OpenID Connect provider, and no other information about the cluster.
func (s *server) loginOffer(*request, feature.Path) (api.LoginOffer, error) {
	c := s.node.Replica()
	if c == nil || len(c.Issuers()) == 0 {
		return api.LoginOffer{}, errPageNotFound
	}
	var offer api.LoginOffer
	for _, i := range c.Issuers() {
		offer.Issuers = append(offer.Issuers, api.LoginIssuer{Issuer: i.URL, ClientID: i.ClientID, Scopes: i.Scopes})
	}
	return offer, nil
}
