// Package acme obtains and renews the TLS certificates for the cluster's HTTP routes. Only the leader orders
// certificates. The reverse proxy on each node asks the leader for certificates and for ACME challenge
// responses, so the certificate authority (CA) can validate a domain through any node.
package acme

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/caddyserver/certmagic"
	"go.uber.org/zap"

	"shoal/cluster/store"
)

// Wanted says where the certificate for a name should come from. The zero value means the ACME CA if it can
// issue a certificate for the name, and the cluster's local CA otherwise.
type Wanted struct {
	Internal bool   // issued by the cluster's local CA
	Secret   string // name of a secret with the certificate chain and private key in PEM format
	// Request changes whenever a user asks to retry a failed certificate order.
	Request string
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
	Log      *zap.Logger
}

// Manager obtains, renews and serves the cluster's HTTPS certificates.
type Manager struct {
	cfg        Config
	now        func() time.Time
	pauses     []time.Duration
	general    []time.Duration
	storage    *storage
	challenges *challenges

	mu       sync.Mutex
	settings Settings
	record   record // order attempts made with the current settings
	ordering string // the name whose certificate order is in progress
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
		ordered:    map[string]*pair{}, suggestions: map[string]suggestion{}, local: map[string]*pair{},
	}
}

// sweepEvery is how often Run looks for expired certificates.
const sweepEvery = 24 * time.Hour

// Run orders and renews certificates, one at a time, until ctx is canceled. Only the leader may call it.
func (m *Manager) Run(ctx context.Context) error {
	m.begin(m.cfg.Settings())
	cache := certmagic.NewCache(certmagic.CacheOptions{
		GetConfigForCert: func(certmagic.Certificate) (*certmagic.Config, error) { return &certmagic.Config{}, nil },
		Logger:           zap.NewNop(),
	})
	defer cache.Stop()
	var swept time.Time
	for ctx.Err() == nil {
		if m.now().Sub(swept) >= sweepEvery {
			swept = m.now()
			if err := m.removeExpired(ctx); err != nil && ctx.Err() == nil {
				m.cfg.Log.Warn("cannot remove expired certificates", zap.Error(err))
			}
		}
		if settings := m.cfg.Settings(); settings != m.settings {
			m.begin(settings)
		}
		do, wait := next(m.due(), m.now())
		switch {
		case do == nil:
		case do.ask:
			m.fetchRenewalInfo(ctx, do.name)
			continue
		default:
			m.order(ctx, cache, do.name)
			continue
		}
		select {
		case <-ctx.Done():
		case <-m.cfg.Changed:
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
	for name, w := range m.wanted() {
		if w.Internal || w.Secret != "" || uncertifiable(name, settings.private()) != "" {
			continue
		}
		p, ask := plan{name: name, order: now}, time.Time{}
		c := m.public(settings, name)
		if c != nil {
			s := m.suggested(name, c.leaf())
			p.order, ask = s.renewal(c.leaf()), s.again
		}
		a := m.attempts(name, c)
		p.order, p.tried = later(p.order, a.next(w.Request, now)), a.Tried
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
// attempt, earlier failures are ignored, because the leader in between may have run an earlier release that
// records no attempts.
func (m *Manager) attempts(name string, c *pair) attempts {
	m.mu.Lock()
	defer m.mu.Unlock()
	a := m.record.Names[name]
	if c != nil && c.stored.After(a.Tried) {
		return attempts{}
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

// order obtains a certificate and records the result. The attempt is recorded as failed before it starts,
// because the CA also counts attempts that are interrupted by a leader change.
func (m *Manager) order(ctx context.Context, cache *certmagic.Cache, name string) {
	settings, current := m.settings, m.public(m.settings, name)
	before := m.attempts(name, current)
	before.Request = m.wanted()[name].Request
	issuer := &authority{Settings: settings, storage: m.storage, challenges: m.challenges, challenge: challengeTypes[before.Failures%len(challengeTypes)]}
	if current != nil && before.Failures == 0 { // retries do not name the old certificate, because the CA may not know it
		issuer.replaces = current.leaf()
	}
	a, all := before, attempts{}
	a.fail(m.now(), m.pauses, 0, before.Problem)
	m.mu.Lock()
	general := m.record.General
	m.ordering, m.record.Names[name] = name, a
	m.mu.Unlock()
	err := m.saveRecord(ctx)
	if err == nil {
		err = settings.Validate()
	}
	if err == nil {
		err = m.obtain(ctx, cache, issuer, name)
	}

	now := m.now()
	switch {
	case ctx.Err() != nil: // the next leader will retry the order
		m.mu.Lock()
		m.ordering = ""
		m.mu.Unlock()
		return
	case err == nil:
		a = attempts{Tried: now, Next: now.Add(successPause)}
		m.cfg.Log.Info("obtained a certificate", zap.String("name", name), zap.String("authority", settings.directory()))
	default:
		a = before
		problem := describe(err, name, settings)
		if affectsAllNames(err, name) {
			all = general
			all.fail(now, m.general, 0, problem)
			a.Tried, a.Allowed, a.Problem = now, now.Add(issuer.retryAfter), problem
			a.Next = later(all.Next, a.Allowed)
		} else {
			a.fail(now, m.pauses, issuer.retryAfter, problem)
		}
		m.cfg.Log.Warn("cannot get a certificate; retrying", zap.String("name", name), zap.Time("next", a.Next), zap.String("problem", problem), zap.Error(err))
	}
	m.mu.Lock()
	delete(m.ordered, settings.key()+"/"+name) // reload the certificate from storage on next use
	m.ordering, m.record.Names[name], m.record.General = "", a, all
	m.mu.Unlock()
	if err := m.saveRecord(ctx); err != nil && ctx.Err() == nil {
		m.cfg.Log.Warn("cannot record the attempt to get a certificate", zap.String("name", name), zap.Error(err))
	}
}

// orderTimeout is the timeout for one certificate order. A CA normally needs only seconds.
const orderTimeout = 5 * time.Minute

// obtain orders a certificate with certmagic, which stores it.
func (m *Manager) obtain(ctx context.Context, cache *certmagic.Cache, issuer *authority, name string) error {
	ctx, cancel := context.WithTimeout(ctx, orderTimeout)
	defer cancel()
	cfg := certmagic.New(cache, certmagic.Config{
		Storage: m.storage, Issuers: []certmagic.Issuer{issuer}, Logger: zap.NewNop(),
		// Disable certmagic's handling of ACME Renewal Information (ARI), because Manager.due applies the
		// CA's suggested renewal times itself.
		DisableStorageCheck: true, DisableARI: true,
	})
	if m.public(issuer.Settings, name) != nil {
		return cfg.RenewCertAsync(ctx, name, true)
	}
	// Delete any leftovers from a leader that failed while storing a certificate. Certmagic would treat them
	// as an existing certificate.
	if err := m.storage.Delete(ctx, certmagic.StorageKeys.CertsSitePrefix(issuer.key(), name)); err != nil {
		return err
	}
	return cfg.ObtainCertAsync(ctx, name)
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
	wanted := slices.Collect(maps.Keys(m.wanted()))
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
