package acme

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/mholt/acmez/v3"

	"shoal/cluster/store"
	"shoal/internal/secret"
)

// Answer is a certificate for a router.
type Answer struct {
	Chain string       // PEM
	Key   secret.Value // PEM
	// Again is how long the router may use it before it asks again; 0: it must always ask.
	Again time.Duration
}

const (
	againSoon   = 10 * time.Second // while an order may succeed at any time
	againLater  = 5 * time.Minute  // a user may replace a secret, or move a route
	maxLocal    = 10000            // names that clients invented must not fill the memory
	defaultName = "shoal.internal" // in the local certificate for clients that send no name
)

// Certificate returns the certificate for a name that a client asks for. protocol is
// "acme-tls/1" if an authority asks to see its challenge. Only the leader can answer.
func (m *Manager) Certificate(ctx context.Context, name, protocol string) (Answer, error) {
	if name = canonical(name); name == "" {
		name = anyName
	}
	if protocol == acmez.ACMETLS1Protocol {
		p, err := m.challenges.certificate(name)
		if err != nil {
			return Answer{}, err
		}
		return p.answer(0), nil
	}
	if !m.routed(name) {
		// Any node may ask for any name: the root that users trust vouches only for those of
		// routes. This client gets a certificate for another name.
		p, err := m.localCertificate(ctx, anyName)
		if err != nil {
			return Answer{}, err
		}
		return p.answer(againSoon), nil // the route may just have come
	}
	c, err := m.choose(name)
	if c != nil {
		return c.answer(min(againLater, c.leaf().NotAfter.Sub(m.now()))), nil
	}
	p, localErr := m.localCertificate(ctx, name)
	if localErr != nil {
		return Answer{}, localErr
	}
	if err != nil {
		return p.answer(againSoon), nil
	}
	return p.answer(againLater), nil
}

// find returns what the routes want for a name, and whether one has exactly this name.
func (m *Manager) find(name string) (w Wanted, exact bool) {
	wanted := m.wanted()
	if w, exact = wanted[name]; exact {
		return w, true
	}
	if _, domain, ok := strings.Cut(name, "."); ok {
		if w, ok = wanted["*."+domain]; ok {
			return w, false
		}
	}
	return wanted[anyName], false
}

// routed reports whether a route answers at a name.
func (m *Manager) routed(name string) bool {
	wanted := m.wanted()
	_, domain, _ := strings.Cut(name, ".")
	_, exact := wanted[name]
	_, wildcard := wanted["*."+domain]
	_, any := wanted[anyName]
	return exact || wildcard || any
}

// choose returns the certificate that a route asks for, or nil if a local one must do. An error
// says why that is not what the route asks for.
func (m *Manager) choose(name string) (*pair, error) {
	w, exact := m.find(name)
	if w.Secret != "" {
		return m.secret(w.Secret, name)
	}
	settings := m.cfg.Settings()
	if w.Internal || !exact || uncertifiable(name, settings.private()) != "" {
		return nil, nil // !exact: a client may have invented the name
	}
	if p := m.public(settings, name); p != nil {
		return p, nil
	}
	return nil, m.pending(name)
}

func (m *Manager) secret(secret, name string) (*pair, error) {
	v := m.cfg.Store.View()
	f, ok := v.Secrets.One(store.ByName, secret)
	if !ok || strings.HasPrefix(secret, Prefix) { // a route must not name the cluster's own keys
		return nil, fmt.Errorf("secret %s does not exist: create it, with the certificate's chain and its key in PEM", secret)
	}
	data, ok := f.Join(v.Chunks.Get)
	if !ok {
		return nil, fmt.Errorf("secret %s is incomplete: store it again", secret)
	}
	p, err := parsePair(data)
	if err == nil {
		err = p.check(name, m.now())
	}
	if err != nil {
		return nil, fmt.Errorf("secret %s: %w", secret, err)
	}
	return p, nil
}

// localCertificate returns a certificate of the local authority. These are only in memory: each
// leader makes its own, and clients trust the root.
func (m *Manager) localCertificate(ctx context.Context, name string) (*pair, error) {
	if name == anyName {
		name = defaultName
	}
	if !local(name) {
		return nil, fmt.Errorf("no certificate for %q: it is not a valid host name: %w", name, errdefs.ErrInvalidArgument)
	}
	root, err := m.localRoot(ctx)
	if err != nil {
		return nil, err
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	p := m.local[name]
	if p != nil && bytes.Equal(p.leaf().AuthorityKeyId, root.leaf().SubjectKeyId) && m.now().Before(renewal(p.leaf())) {
		return p, nil
	}
	if p, err = newLeaf(root, name, m.now()); err != nil {
		return nil, fmt.Errorf("make a local certificate for %s: %w", name, err)
	}
	if len(m.local) >= maxLocal {
		clear(m.local)
	}
	m.local[name] = p
	return p, nil
}

func (p *pair) answer(again time.Duration) Answer {
	return Answer{Chain: string(p.chainPEM()), Key: secret.New(string(p.keyPEM)), Again: again}
}

// Challenge returns what an authority wants to read at /.well-known/acme-challenge/TOKEN of a
// host; "" if the token is unknown.
func (m *Manager) Challenge(_ context.Context, host, token string) (string, error) {
	return m.challenges.text(canonical(host), token), nil
}
