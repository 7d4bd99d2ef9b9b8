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

	"shoal/internal/access"
	"shoal/internal/control"
	"shoal/internal/idtoken"
)

// way is how a request reached this node. The zero value is a connection that nobody has
// authenticated.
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
	// welcome is called once a client without a certificate has shown a valid token.
	welcome func()
	// refusal is the response to every request of a client whose certificate was removed.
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

// administrator is a caller on the machine itself, who may do everything.
func administrator() caller {
	return caller{way: onSocket, Caller: access.Caller{Means: access.Socket}}
}

// limited reports whether what the caller may do depends on something that can be taken away.
func (c caller) limited() bool {
	return c.Means == access.Token || c.Means == access.Login || c.Means == access.Certificate && c.ID != ""
}

// identify authenticates callers by their connection: every client that can open the
// unix socket may do everything; all others stay unauthenticated.
func identify(ctx context.Context, conn net.Conn) context.Context {
	switch conn := conn.(type) {
	case *net.UnixConn:
		c := administrator()
		c.Name, c.Node = peerName(conn), hostname()
		return withCaller(ctx, c)
	case *tls.Conn:
		if under, ok := conn.NetConn().(*clientConn); ok {
			c := caller{welcome: under.liftLimits}
			c.Node = hostname()
			if under.removed != nil {
				c.refusal = errdefs.ErrUnauthenticated.WithMessage(under.removed.Error() + `: ask an administrator for another ("shoal client-cert")`)
			}
			return withCaller(ctx, c)
		}
	}
	return ctx
}

// callerHeader has the caller of a forwarded request. Only managers can send it: what a client sends
// is replaced.
const callerHeader = "Shoal-Caller"

// setForwarded adds the caller to a request for the leader.
func setForwarded(r *http.Request, c caller) {
	r.Header.Del("Authorization")
	text, err := json.Marshal(c.Caller)
	if err != nil || c.Means == "" {
		r.Header.Del(callerHeader)
		return
	}
	r.Header.Set(callerHeader, base64.StdEncoding.EncodeToString(text))
}

// forwardedCaller reads what setForwarded wrote. Nothing means the manager itself, which may do
// everything.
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
		return c, errors.New("the header " + callerHeader + " of the other manager cannot be read")
	}
	return c, nil
}

const bearer = "Bearer "

// authenticate replaces the caller by the one that the request's token belongs to. On the local
// socket, where no token is needed, one lowers the caller's rights to its own.
func (s *server) authenticate(r *request) error {
	c := callerOf(r.Context())
	text, ok := strings.CutPrefix(r.Header.Get("Authorization"), bearer)
	switch {
	case c.way == fromManager:
		return nil // that manager has done it
	case !ok && c.way == overNetwork && c.Means == "":
		return errdefs.ErrUnauthenticated.WithMessage("no token and no client certificate: \"shoal login\" writes them into the client's configuration")
	case !ok:
		return nil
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
	r.Header.Del("Authorization") // neither the engine nor another manager should see it
	return nil
}

var errNoTokens = errdefs.ErrUnavailable.WithMessage("this node is not a manager and cannot check tokens: use the address of a manager, or leave the token out on the machine itself")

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

// awaitState looks for something in this manager's copy of the state, and returns that copy; nil if this node is
// not a manager. A follower repeats the search for up to tokenLag, until found returns true.
func (s *server) awaitState(ctx context.Context, found func(*control.Control) bool) *control.Control {
	ctx, cancel := context.WithTimeout(ctx, tokenLag)
	defer cancel()
	look := time.NewTicker(leaderLook)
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

// hostname is how the audit log calls this node.
func hostname() string {
	name, _ := os.Hostname()
	return name
}
