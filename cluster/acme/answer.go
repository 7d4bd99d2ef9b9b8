package acme

import (
	"bytes"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/containerd/errdefs"
	"github.com/mholt/acmez/v3"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// Answer is a TLS certificate and key that the leader sends to a node's reverse proxy.
type Answer struct {
	Chain string       // PEM
	Key   secret.Value // PEM
	// Again is how long the reverse proxy may cache the certificate before it asks the leader again. 0 means
	// no caching.
	Again time.Duration
}

const (
	againSoon   = 10 * time.Second // cache time while a certificate order may succeed at any moment
	againLater  = 5 * time.Minute  // normal cache time; limited because a user may replace a secret or move a route
	maxLocal    = 10000            // limits the cache of local certificates, since clients can request arbitrary names
	defaultName = "shoal.internal" // name in the local certificate for clients that send no server name (SNI)
)

// Certificate returns the TLS certificate for the server name that a client requested. protocol is
// "acme-tls/1" if the client is a certificate authority (CA) that is validating a TLS-ALPN challenge. Only
// the leader can serve this call.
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
		// Any node may request any name, but users trust the local CA, so it must sign only names that have a
		// route. This client gets a certificate for the default name instead.
		p, err := m.localCertificate(ctx, anyName)
		if err != nil {
			return Answer{}, err
		}
		return p.answer(againSoon), nil // cache briefly, because a route for the name may have just been added
	}
	c, err := m.choose(m.wanted(), name)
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

// routeName returns the wanted name that matches a host: the host itself, its wildcard, or anyName.
func routeName(wanted map[string]Wanted, host string) string {
	for _, name := range []string{host, wildcardAbove(host)} {
		if _, ok := wanted[name]; ok {
			return name
		}
	}
	return anyName
}

// routed reports whether any route matches a host name.
func (m *Manager) routed(name string) bool {
	wanted := m.wanted()
	_, domain, _ := strings.Cut(name, ".")
	_, exact := wanted[name]
	_, wildcard := wanted["*."+domain]
	_, any := wanted[anyName]
	return exact || wildcard || any
}

// choose returns the certificate that a route is configured to use, or nil if a certificate from the
// cluster's local CA must be used. A non-nil error explains why the configured certificate is not available.
func (m *Manager) choose(wanted map[string]Wanted, host string) (*pair, error) {
	name := routeName(wanted, host)
	w := wanted[name]
	if w.Secret != "" {
		return m.secret(w.Secret, host)
	}
	settings := m.cfg.Settings()
	if !settings.issues(name, w) {
		return nil, nil
	}
	if p := m.issuedFor(settings, name); p != nil {
		return p, nil
	}
	ordered := m.orderedName(settings, wanted, name)
	if quotaAllows(m.cfg.Store.View(), settings, ordered, wanted[ordered]).After(m.now()) {
		return nil, pendingError{quotaProblem(ordered)}
	}
	return nil, m.pending(ordered)
}

func (m *Manager) secret(secret, name string) (*pair, error) {
	v := m.cfg.Store.View()
	f, ok := v.Secrets.One(store.ByName, secret)
	if !ok || strings.HasPrefix(secret, Prefix) { // a route must not use the secrets that hold the cluster's own ACME keys
		return nil, fmt.Errorf("secret %s does not exist: create it with the certificate chain and the private key in PEM format", secret)
	}
	data, ok := f.Join(v.Chunks.Get)
	if !ok {
		return nil, fmt.Errorf("secret %s is incomplete: store its data again", secret)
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

// localCertificate returns a certificate issued by the cluster's local CA. These certificates are kept only
// in memory. Each new leader issues new ones, which works because clients trust the root.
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
		return nil, fmt.Errorf("issue a certificate for %s from the local CA: %w", name, err)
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

// Challenge returns the response to an ACME HTTP challenge, which the CA fetches from
// /.well-known/acme-challenge/TOKEN on a host. It returns "" if the token is unknown.
func (m *Manager) Challenge(_ context.Context, host, token string) (string, error) {
	return m.challenges.text(canonical(host), token), nil
}
