package acme

import (
	"context"
	"encoding/json"
	"path"
	"time"

	"github.com/caddyserver/certmagic"
	"github.com/mholt/acmez/v3/acme"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/acme/dns01"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/reconcile"
)

const (
	// firstRecheck and maxRecheck are the pauses after a failed check of the DNS. They can be short, because the CA
	// does not see these checks.
	firstRecheck = time.Second
	maxRecheck   = 5 * time.Minute
	// publishedFolder has the record that each provider may have in the DNS, so that the next leader can remove it.
	publishedFolder = "dns-records/"
)

// dnsError is a failure to publish a record. The CA has not tried to validate the name, and other names are not affected.
type dnsError struct{ error }

// orderByDNS obtains a certificate for a name that has a DNS provider. The context leading ends with the leadership,
// whereas ctx also ends when the order is obsolete.
func (m *Manager) orderByDNS(ctx, leading context.Context, cache *certmagic.Cache, do plan) {
	m.removeLeftover(leading, do.provider.Domain)
	before := m.attempts(do.name, m.public(m.settings, do.name))
	// A host that has a certificate may be reachable from the internet, so a broken provider need not end its HTTPS.
	mayFallBack := !isWildcard(do.name) && m.issuedFor(m.settings, do.name) != nil
	fallBack := func(problem string) {
		how := m.overHTTP(before.Failures / 2)
		how.dnsProblem = problem
		m.order(ctx, cache, do, how)
	}
	if mayFallBack && before.Problem != "" && before.Failures%2 == 1 {
		fallBack(before.Problem)
		return
	}
	solver, err := m.cfg.DNS.Prepare(ctx, do.provider.Provider, do.name)
	switch {
	case ctx.Err() != nil:
	case err == nil:
		m.order(ctx, cache, do, validation{
			challenge: acme.ChallengeTypeDNS01,
			solver:    &dnsSolver{manager: m, records: solver, plan: do, leading: leading},
			timeout:   orderTimeout + solver.MaxDuration(),
		})
	case mayFallBack:
		fallBack(err.Error())
	case do.provider.Method == api.DNSDelegation && !isWildcard(do.name) && before.Failures == 0:
		fallBack(err.Error()) // Each host needs a record of its own, so one attempt shows whether it can do without.
	default:
		m.postpone(ctx, do, before, err.Error())
	}
}

// postpone records that the DNS is not ready for an order. It writes to the store only if the problem is new.
func (m *Manager) postpone(ctx context.Context, do plan, a attempts, problem string) {
	isNew := a.Problem != problem
	a.Problem, a.Waiting = problem, ""
	a.Provider, a.Request = do.provider.version, do.request
	a.Tried = m.now()
	a.Next = a.Tried.Add(reconcile.Delay(firstRecheck, maxRecheck, a.Checks))
	a.Checks++
	m.mu.Lock()
	m.record.Names[do.name] = a
	m.mu.Unlock()
	if isNew {
		m.cfg.Log.Warn("the DNS is not ready for a certificate order", zap.String("name", do.name), zap.String("problem", problem))
		m.saveOrWarn(ctx, do.name)
	}
}

// noteWaiting records what an order in progress is waiting for.
func (m *Manager) noteWaiting(ctx context.Context, name, reason string) {
	m.mu.Lock()
	a := m.record.Names[name]
	isNew := a.Waiting != reason
	a.Waiting = reason
	m.record.Names[name] = a
	m.mu.Unlock()
	if isNew {
		m.saveOrWarn(ctx, name)
	}
}

// removeLeftovers starts to remove the records of orders that an earlier leader did not finish.
func (m *Manager) removeLeftovers(ctx context.Context, workers *dnsWorkers) {
	for _, f := range below(m.cfg.Store.View(), publishedFolder) {
		var p provider
		p.Domain = path.Base(f.Spec.Name)
		workers.start(ctx, p, "", func(ctx context.Context) { m.removeLeftover(ctx, p.Domain) })
	}
}

// removeLeftover makes a last attempt to remove the record that an earlier order has left at a provider.
func (m *Manager) removeLeftover(ctx context.Context, domain string) {
	data, err := m.storage.Load(ctx, publishedFolder+domain)
	if err != nil {
		return // There is no such record.
	}
	var r dns01.Record
	if err = json.Unmarshal(data, &r); err == nil {
		p, _ := providerOf(m.cfg.Store.View(), domain)
		err = m.cfg.DNS.Remove(ctx, p.Provider, r)
	}
	if ctx.Err() != nil {
		return
	}
	if err != nil {
		m.cfg.Log.Warn("the record of an old DNS challenge may remain", zap.String("record", r.Name), zap.Error(err))
	}
	_ = m.storage.Delete(ctx, publishedFolder+domain) // If this fails, the record is removed once more later.
}

// dnsSolver implements acmez.Solver and acmez.Waiter for one order.
type dnsSolver struct {
	plan
	manager *Manager
	records *dns01.Solver
	leading context.Context
}

// Present implements acmez.Solver.
func (s *dnsSolver) Present(ctx context.Context, ch acme.Challenge) error {
	r := s.records.Record(ch)
	if s.provider.Method != api.DNSDelegation {
		data, _ := json.Marshal(r) // This cannot fail, because a record has only strings.
		if err := s.manager.storage.Store(ctx, publishedFolder+s.provider.Domain, data); err != nil {
			return err
		}
	}
	if err := s.records.Publish(ctx, r); err != nil {
		return dnsError{err}
	}
	return nil
}

// Wait implements acmez.Waiter.
func (s *dnsSolver) Wait(ctx context.Context, ch acme.Challenge) error {
	waiting := func(reason string) { s.manager.noteWaiting(ctx, s.name, reason) }
	if err := s.records.Await(ctx, s.records.Record(ch), waiting); err != nil {
		return dnsError{err}
	}
	waiting("")
	return nil
}

// CleanUp implements acmez.Solver. It also works after the order was canceled, unless the leadership has ended: the
// next leader may already have published the same value.
func (s *dnsSolver) CleanUp(_ context.Context, ch acme.Challenge) error {
	err := s.records.Withdraw(s.leading, s.records.Record(ch))
	if err == nil && s.provider.Method != api.DNSDelegation {
		err = s.manager.storage.Delete(s.leading, publishedFolder+s.provider.Domain)
	}
	if err != nil && s.leading.Err() == nil {
		s.manager.cfg.Log.Warn("cannot remove the record of a DNS challenge", zap.String("name", s.name), zap.Error(err))
	}
	return nil
}

// TestProvider adds and removes a test record at a DNS provider.
func (m *Manager) TestProvider(ctx context.Context, p dns01.Provider) error {
	return m.cfg.DNS.Test(ctx, p)
}
