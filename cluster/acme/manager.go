// Package acme obtains and renews the TLS certificates for the cluster's HTTP routes. Only the leader orders
// certificates. The reverse proxy on each node gets them in advance, and asks the leader for ACME challenge
// responses, so the certificate authority (CA) can validate a domain through any node.
package acme

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/caddyserver/certmagic"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/acme/dns01"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// Wanted says where the certificate for a name should come from. The zero value means the ACME CA if it can
// issue a certificate for the name, and the cluster's local CA otherwise.
type Wanted struct {
	Internal bool   // issued by the cluster's local CA
	Secret   string // name of a secret with the certificate chain and private key in PEM format
	// Request changes whenever a user asks to retry a failed certificate order.
	Request string
	// Preview is set if only preview environments route the name.
	Preview bool
}

// anyName matches the host names that no route lists, as a route without a host does. It also stands for
// clients that send no server name (SNI).
const anyName = "*"

// Config holds the dependencies of a Manager.
type Config struct {
	Store *store.Store
	// Wanted returns the names of all routes that are served over TLS: host names, IP addresses, *.DOMAIN, or
	// * for a route without a host. Changed receives a value whenever the result of Wanted or Settings
	// changes.
	Wanted   func() map[string]Wanted
	Changed  <-chan struct{}
	Settings func() Settings
	DNS      *dns01.Client
	Log      *zap.Logger
	// AwaitProxies, if it is not nil, returns when the nodes can answer challenges. The first route of a cluster starts
	// both the proxies and an order, and a failed validation delays the certificate by minutes.
	AwaitProxies func(context.Context)
	// ForeignRecords, if it is not nil, describes the DNS records of a name that may not lead to the cluster, or returns "".
	ForeignRecords func(ctx context.Context, name string) string
}

// Manager obtains, renews and serves the cluster's HTTPS certificates.
type Manager struct {
	cfg        Config
	now        func() time.Time
	pauses     []time.Duration
	general    []time.Duration
	storage    *storage
	challenges *challenges

	saving sync.Mutex // keeps an older record from overwriting a newer one

	mu       sync.Mutex
	settings Settings
	record   record          // order attempts made with the current settings
	ordering map[string]bool // the names whose certificate orders are in progress
	// ordered caches the certificates that ACME CAs have issued, keyed by CA and domain name. The method
	// named "public" fills this cache.
	ordered                map[string]*pair
	suggestions            map[string]suggestion // the CA's renewal suggestions, by name
	renewalInfoPausedUntil time.Time             // do not ask the CA for renewal information before this time
	local                  map[string]*pair      // certificates issued by the local CA, by name
}

// New returns a Manager. It does not read from the store yet.
func New(c Config) *Manager {
	return &Manager{
		cfg: c, now: time.Now, pauses: retryPauses, general: generalPauses,
		storage:    &storage{store: c.Store, locks: map[string]chan struct{}{}},
		challenges: newChallenges(),
		ordering:   map[string]bool{},
		ordered:    map[string]*pair{}, suggestions: map[string]suggestion{}, local: map[string]*pair{},
	}
}

// sweepEvery is how often Run looks for expired certificates.
const sweepEvery = 24 * time.Hour

// Run orders and renews certificates until ctx is canceled. Only the leader may call it.
func (m *Manager) Run(ctx context.Context) error {
	m.begin(m.cfg.Settings())
	cache := certmagic.NewCache(certmagic.CacheOptions{
		GetConfigForCert: func(certmagic.Certificate) (*certmagic.Config, error) { return &certmagic.Config{}, nil },
		Logger:           zap.NewNop(),
	})
	defer cache.Stop()
	workers := &dnsWorkers{running: map[string]*dnsWorker{}, finished: notify.NewChan()}
	defer workers.stop()
	m.removeLeftovers(ctx, workers)
	var swept time.Time
	awaitedProxies := false // One wait is enough for the orders that follow each other without a pause.
	for ctx.Err() == nil {
		if m.now().Sub(swept) >= sweepEvery {
			swept = m.now()
			if err := m.removeExpired(ctx); err != nil && ctx.Err() == nil {
				m.cfg.Log.Warn("cannot remove expired certificates", zap.Error(err))
			}
		}
		if settings := m.cfg.Settings(); settings != m.settings {
			workers.stop()
			m.begin(settings)
		}
		workers.forgetFinished()
		plans := m.due()
		workers.cancelObsolete(plans)
		do, wait := next(slices.DeleteFunc(plans, workers.blocks), m.now())
		switch {
		case do == nil:
		case do.ask:
			m.fetchRenewalInfo(ctx, do.name)
			continue
		case do.provider.Method != "":
			workers.start(ctx, do.provider, do.name, func(order context.Context) { m.orderByDNS(order, ctx, cache, *do) })
			continue
		case !awaitedProxies && m.cfg.AwaitProxies != nil:
			m.cfg.AwaitProxies(ctx)
			awaitedProxies = true
			continue
		default:
			m.order(ctx, cache, *do, m.overHTTP(do.failures))
			continue
		}
		awaitedProxies = false
		select {
		case <-ctx.Done():
		case <-m.cfg.Changed:
		case <-workers.finished:
		case <-time.After(min(wait, sweepEvery)):
		}
	}
	return ctx.Err()
}

// begin loads the record of earlier order attempts and clears the caches. Other managers may have been the
// leader in the meantime, or the settings may have changed.
func (m *Manager) begin(s Settings) {
	r := m.readRecord(s)
	m.mu.Lock()
	defer m.mu.Unlock()
	m.settings, m.record, m.renewalInfoPausedUntil = s, r, time.Time{}
	clear(m.ordered)
	clear(m.suggestions)
}

// due returns, for each name whose certificate comes from the ACME CA, when to order the certificate.
func (m *Manager) due() []plan {
	settings, now := m.cfg.Settings(), m.now()
	var out []plan
	for name, w := range m.orderable(settings) {
		p := plan{name: name, order: now, request: w.Request, provider: providerFor(m.cfg.Store.View(), name)}
		var ask time.Time
		c := m.public(settings, name)
		if c != nil {
			s := m.suggested(name, c.leaf())
			p.order, ask = s.renewal(c.leaf()), s.again
		}
		a := m.attempts(name, c)
		p.order, p.tried = later(p.order, a.next(w.Request, now)), a.Tried
		p.order = later(p.order, quotaAllows(m.cfg.Store.View(), settings, name, w))
		p.failures = a.Failures
		m.mu.Lock()
		p.order = later(p.order, m.record.General.next("", now))
		m.mu.Unlock()
		p.at = p.order
		if c != nil && ask.Before(p.order) {
			p.at, p.ask = ask, true
		}
		out = append(out, p)
	}
	return out
}

// attempts returns the recorded order attempts for a name. If a certificate was stored after the last
// attempt, earlier failures are ignored, because the certificate shows that an attempt has succeeded.
func (m *Manager) attempts(name string, c *pair) attempts {
	m.mu.Lock()
	defer m.mu.Unlock()
	a := m.record.Names[name]
	if c != nil && c.stored.After(a.Tried) {
		return attempts{}
	}
	hasFailed := a.Failures > 0 || a.Problem != ""
	if hasFailed && a.Provider != providerFor(m.cfg.Store.View(), name).version {
		// The former DNS provider, or the lack of one, may have been the cause, so only the CA's own limit remains.
		return attempts{Failures: a.Failures, Tried: a.Tried, Next: a.Allowed, Allowed: a.Allowed}
	}
	return a
}

func (m *Manager) wanted() map[string]Wanted {
	out := map[string]Wanted{}
	for name, w := range m.cfg.Wanted() {
		out[canonical(name)] = w
	}
	return out
}

// public returns the certificate that the ACME CA issued for a name, or nil. The certificate is cached in
// memory, because certmagic does not replace the stored certificate and key atomically.
func (m *Manager) public(s Settings, name string) *pair {
	key := s.key() + "/" + name
	m.mu.Lock()
	defer m.mu.Unlock()
	p := m.ordered[key]
	if p == nil {
		p = m.load(s.key(), name)
		if p == nil {
			return nil
		}
		m.ordered[key] = p
	}
	if p.check(name, m.now()) != nil {
		return nil
	}
	return p
}

func (m *Manager) load(issuer, name string) *pair {
	ctx := context.Background() // the storage reads from memory and does not block
	chain, err := m.storage.Load(ctx, certmagic.StorageKeys.SiteCert(issuer, name))
	if err != nil {
		return nil
	}
	key, err := m.storage.Load(ctx, certmagic.StorageKeys.SitePrivateKey(issuer, name))
	if err != nil {
		return nil
	}
	p, err := parsePair(slices.Concat(chain, []byte("\n"), key))
	if err != nil {
		return nil
	}
	if info, err := m.storage.Stat(ctx, certmagic.StorageKeys.SiteCert(issuer, name)); err == nil {
		p.stored = info.Modified
	}
	return p
}

// removeExpired removes the expired certificates that no route uses any more.
func (m *Manager) removeExpired(ctx context.Context) error {
	var wanted []string
	for name := range m.wanted() {
		wanted = append(wanted, certmagic.StorageKeys.Safe(name)) // The folder of a wildcard has no asterisk.
	}
	for _, site := range expiredCertificateFolders(m.cfg.Store.View(), wanted, m.now()) {
		if err := m.storage.Delete(ctx, site); err != nil {
			return err
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	clear(m.ordered)
	return nil
}
