package router

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/shoal-cluster/shoal/cluster/access/appsession"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

const (
	// maxKnownSessions limits the cache of verified cookies and tokens.
	maxKnownSessions = 8192
	// stampLag is how long the stamp of a new token may take to reach this node.
	stampLag = 2 * time.Second
)

// sessions checks the sessions of routes with a login, and ends the requests of sessions that have ended.
type sessions struct {
	// ask gets a session from a manager. from is the client's address.
	ask    func(ctx context.Context, from net.Addr, q appsession.Request) (appsession.Answer, error)
	logins atomic.Pointer[api.AppLogins]

	mu sync.Mutex
	// known spares a check of the signature or a request to a manager. Its sessions may have ended.
	known map[[sha256.Size]byte]*appsession.Session
	open  map[*admission]bool
}

func (s *sessions) current() api.AppLogins {
	if logins := s.logins.Load(); logins != nil {
		return *logins
	}
	return api.AppLogins{}
}

// set replaces the list of valid stamps, and ends the requests of the sessions that it no longer has.
func (s *sessions) set(logins api.AppLogins) {
	if s.current().Equal(logins) {
		return
	}
	s.logins.Store(&logins)
	now := time.Now()
	s.endIf(func(session *appsession.Session) bool { return !session.IsCurrent(logins, now) })
}

func (s *sessions) endIf(hasEnded func(*appsession.Session) bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for a := range s.open {
		if hasEnded(a.session) {
			go a.end() // Closing a TLS connection can block.
		}
	}
}

func (s *sessions) lookUp(key [sha256.Size]byte) *appsession.Session {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.known[key]
}

func (s *sessions) remember(key [sha256.Size]byte, session *appsession.Session) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.known == nil {
		s.known = map[[sha256.Size]byte]*appsession.Session{}
	}
	for old := range s.known {
		if len(s.known) < maxKnownSessions {
			break
		}
		delete(s.known, old)
	}
	s.known[key] = session
}

// ofCookie returns the session in a cookie if it is valid for a host and an audience, and otherwise nil.
func (s *sessions) ofCookie(value, host string, audience appsession.Audience) *appsession.Session {
	if value == "" {
		return nil
	}
	logins, key := s.current(), sha256.Sum256([]byte("cookie "+value))
	session := s.lookUp(key)
	if session == nil {
		if session = appsession.Verify(logins, value); session == nil {
			return nil
		}
		s.remember(key, session)
	}
	if session.Host != host || session.Audience != audience || !session.IsCurrent(logins, time.Now()) {
		return nil
	}
	return session
}

// ofToken returns the session of a token, or else the manager's refusal. Only the first request needs a manager.
func (s *sessions) ofToken(ctx context.Context, c *client, token string, audience appsession.Audience) (*appsession.Session, appsession.Answer, error) {
	key := sha256.Sum256(fmt.Appendf(nil, "token %q %t %s", audience.Stack, audience.IsPreview, token))
	if session := s.lookUp(key); session != nil && session.IsCurrent(s.current(), time.Now()) {
		return session, appsession.Answer{}, nil
	}
	// The session has no host, so it is worthless as a cookie.
	session, answer, err := s.obtain(ctx, c, appsession.Request{Token: secret.New(token), Audience: audience})
	if session != nil {
		s.remember(key, session)
	}
	return session, answer, err
}

var errUnknownStamp = errors.New("this node and the manager disagree about the user's permissions")

// obtain asks a manager for a session, and waits until this node accepts it. The session is nil after a refusal or an error.
func (s *sessions) obtain(ctx context.Context, c *client, q appsession.Request) (*appsession.Session, appsession.Answer, error) {
	answer, err := s.ask(ctx, &net.TCPAddr{IP: c.addr.AsSlice()}, q)
	if err != nil || answer.Refusal != "" {
		return nil, answer, err
	}
	ctx, cancel := context.WithTimeout(ctx, stampLag)
	defer cancel()
	for {
		logins := s.current()
		if session := appsession.Verify(logins, answer.Session.Reveal()); session != nil && session.IsCurrent(logins, time.Now()) {
			return session, answer, nil
		}
		if !notify.Sleep(ctx, 50*time.Millisecond) {
			return nil, answer, errUnknownStamp
		}
	}
}

// admission is a request or a WebSocket that must end with its session.
type admission struct {
	of      *sessions
	session *appsession.Session
	end     func()
	expiry  *time.Timer
}

// admit calls end when the session ends, until the admission is released.
func (s *sessions) admit(session *appsession.Session, end func()) *admission {
	a := &admission{of: s, session: session, end: end, expiry: time.AfterFunc(time.Until(session.Expires), end)}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open == nil {
		s.open = map[*admission]bool{}
	}
	s.open[a] = true
	if !session.IsCurrent(s.current(), time.Now()) { // The stamps may have changed since the check.
		go end()
	}
	return a
}

// release frees the admission of a finished request. a may be nil.
func (a *admission) release() {
	if a == nil {
		return
	}
	a.expiry.Stop()
	a.of.mu.Lock()
	delete(a.of.open, a)
	a.of.mu.Unlock()
	a.end()
}
