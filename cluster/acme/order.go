package acme

import (
	"cmp"
	"context"
	"time"

	"github.com/caddyserver/certmagic"
	"github.com/mholt/acmez/v3"
	"github.com/mholt/acmez/v3/acme"
	"go.uber.org/zap"
)

// validation is how one order proves that the cluster controls a name.
type validation struct {
	challenge string // the only challenge type to try, because each failure counts toward the CA's rate limits
	solver    acmez.Solver
	timeout   time.Duration // of the whole order
	// dnsProblem is why a name with a DNS provider gets another challenge. It is reported if that fails, too.
	dnsProblem string
}

// overHTTP returns a validation through the reverse proxy. Successive attempts alternate between its two ports.
func (m *Manager) overHTTP(attempt int) validation {
	return validation{challenge: challengeTypes[attempt%len(challengeTypes)], solver: m.challenges, timeout: orderTimeout}
}

// explain says why an order has failed, and whether the cause affects all names.
func (v validation) explain(err error, name string, s Settings) (problem string, general bool) {
	if v.challenge == acme.ChallengeTypeDNS01 {
		if problem := describeDNS(err, name); problem != "" {
			return problem, false
		}
	}
	if affectsAllNames(err, name) {
		return describe(err, name, s), true
	}
	return cmp.Or(v.dnsProblem, describe(err, name, s)), false
}

// order obtains a certificate and records the result. The attempt is recorded as failed before it starts,
// because the CA also counts attempts that are interrupted by a leader change.
func (m *Manager) order(ctx context.Context, cache *certmagic.Cache, do plan, how validation) {
	name := do.name
	settings, current := m.settings, m.public(m.settings, name)
	before := m.attempts(name, current)
	before.Request, before.Provider = do.request, do.provider.version
	before.Waiting = ""
	if before.Checks > 0 && how.dnsProblem == "" {
		before.Checks, before.Problem = 0, "" // The DNS has passed the check that failed before.
	}
	issuer := &authority{Settings: settings, storage: m.storage, validation: how}
	if current != nil && before.Failures == 0 { // retries do not name the old certificate, because the CA may not know it
		issuer.replaces = current.leaf()
	}
	a, all := before, attempts{}
	a.fail(m.now(), m.pauses, 0, before.Problem)
	m.mu.Lock()
	general := m.record.General
	m.ordering[name], m.record.Names[name] = true, a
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
		delete(m.ordering, name)
		m.mu.Unlock()
		return
	case err == nil:
		a = attempts{Tried: now, Next: now.Add(successPause)}
		m.cfg.Log.Info("obtained a certificate", zap.String("name", name), zap.String("authority", settings.directory()))
	default:
		a = before
		problem, isGeneral := how.explain(err, name, settings)
		if isGeneral {
			all = general
			all.fail(now, m.general, 0, problem)
			a.Tried, a.Allowed, a.Problem = now, now.Add(issuer.retryAfter), problem
			a.Next = later(all.Next, a.Allowed)
		} else {
			problem += m.recordsHint(ctx, how, name)
			a.fail(now, m.pauses, issuer.retryAfter, problem)
		}
		m.cfg.Log.Warn("cannot get a certificate; retrying", zap.String("name", name), zap.Time("next", a.Next), zap.String("problem", problem), zap.Error(err))
	}
	m.mu.Lock()
	delete(m.ordered, settings.key()+"/"+name) // reload the certificate from storage on next use
	delete(m.ordering, name)
	m.record.Names[name] = a
	if m.record.General == general { // Otherwise, a concurrent order has more recent news of the CA.
		m.record.General = all
	}
	m.mu.Unlock()
	m.saveOrWarn(ctx, name)
}

// recordsHint returns an addition to the problem of an order for which the CA may have contacted the wrong server.
func (m *Manager) recordsHint(ctx context.Context, how validation, name string) string {
	if m.cfg.ForeignRecords == nil || how.challenge == acme.ChallengeTypeDNS01 {
		return ""
	}
	if records := m.cfg.ForeignRecords(ctx, name); records != "" {
		return "; " + records
	}
	return ""
}

func (m *Manager) saveOrWarn(ctx context.Context, name string) {
	if err := m.saveRecord(ctx); err != nil && ctx.Err() == nil {
		m.cfg.Log.Warn("cannot record the attempt to get a certificate", zap.String("name", name), zap.Error(err))
	}
}

// orderTimeout is the timeout for one certificate order. A CA normally needs only seconds.
const orderTimeout = 5 * time.Minute

// obtain orders a certificate with certmagic, which stores it.
func (m *Manager) obtain(ctx context.Context, cache *certmagic.Cache, issuer *authority, name string) error {
	ctx, cancel := context.WithTimeout(ctx, issuer.timeout)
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
