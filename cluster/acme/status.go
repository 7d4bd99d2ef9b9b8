package acme

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/mholt/acmez/v3/acme"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// Source says who issued a certificate.
type Source string

// These are the possible sources of a certificate.
const (
	FromAuthority Source = "authority"
	FromCluster   Source = "cluster" // the cluster's local CA
	FromSecret    Source = "secret"
)

// Status describes the certificate that is served for a route's host name.
type Status struct {
	Name         string
	Source       Source
	Since, Until time.Time
	// Problem explains why the route's configured certificate is not being served or cannot be renewed, and
	// what to do. It is "" if there is no problem.
	Problem string
	// IsPending is set if Problem only says that the certificate is on its way. Nothing has failed then.
	IsPending bool
	Next      time.Time // time of the next certificate order; zero if none is planned
	// Wildcard is the wildcard certificate that the name shares, or waits for. It is "" if the name has its own.
	Wildcard string
	DNS      api.DNSMethod // how DNS challenges are answered; "" if the name gets none
	// NeedsSetup marks a wildcard for which DNS challenges were never set up. Its Problem is advice, not a failure.
	NeedsSetup bool
}

// Status returns the certificate status of every route's host name, sorted by name. Only the leader knows
// about failed orders.
func (m *Manager) Status() []Status {
	var out []Status
	orders := map[string]time.Time{}
	for _, p := range m.due() {
		orders[p.name] = p.order
	}
	wanted, settings := m.wanted(), m.cfg.Settings()
	for name, w := range wanted {
		s := Status{Name: name, Source: FromAuthority}
		c, err := m.choose(wanted, name)
		ordered := name
		if settings.issues(name, w) {
			ordered = m.orderedName(settings, wanted, name)
			s.Next, s.DNS = orders[ordered], providerFor(m.cfg.Store.View(), ordered).Method
			s.NeedsSetup = m.needsSetup(settings, name)
			if c == nil && ordered != name || c != nil && !slices.Contains(c.leaf().DNSNames, name) {
				s.Wildcard = wildcardAbove(name)
			}
		}
		if w.Secret != "" {
			s.Source = FromSecret
		}
		if c == nil {
			s.Source = FromCluster
			local, localErr := m.localCertificate(context.Background(), name)
			c, err = local, cmp.Or(err, localErr)
		}
		if c != nil {
			s.Since, s.Until = c.leaf().NotBefore, c.leaf().NotAfter
		}
		if err == nil && s.Source == FromAuthority {
			err = m.failure(ordered, m.public(settings, ordered))
		}
		if err != nil {
			s.Problem, s.IsPending = withNextAttempt(err, s.Next, m.now()), errors.As(err, new(pendingError))
		}
		out = append(out, s)
	}
	slices.SortFunc(out, func(a, b Status) int { return cmp.Compare(a.Name, b.Name) })
	return out
}

// pendingError says why a certificate is not there yet, although no order has failed.
type pendingError struct{ error }

// orderError says why the last order has failed. isShortenable is set if a user can ask for an earlier attempt.
type orderError struct {
	problem       string
	isShortenable bool
}

func (e orderError) Error() string { return e.problem }

// withNextAttempt returns the text of an error. For a failed order, it adds when the order is retried.
func withNextAttempt(err error, next, now time.Time) string {
	failed, ok := errors.AsType[orderError](err)
	if !ok || next.IsZero() {
		return err.Error()
	}
	if !next.After(now) {
		return failed.problem + "; next attempt now"
	}
	text := failed.problem + "; next attempt at " + next.UTC().Format("2006-01-02 15:04:05 MST")
	if failed.isShortenable {
		text += fmt.Sprintf(`, or within %d minutes after "shoal service update --force"`, int(requestPause.Minutes()))
	}
	return text
}

// pending returns an error that explains why a name has no certificate from the ACME CA yet.
func (m *Manager) pending(name string) error {
	if waiting := m.attempts(name, nil).Waiting; waiting != "" {
		return pendingError{errors.New("the certificate is being ordered: " + waiting)}
	}
	if err := m.failure(name, nil); err != nil {
		return err
	}
	return pendingError{errors.New("the certificate is being ordered from the certificate authority")}
}

// failure returns why the last certificate order for a name failed, or nil. c is the name's current certificate.
func (m *Manager) failure(name string, c *pair) error {
	a := m.attempts(name, c)
	// An outage of the CA does not concern a certificate that needs no renewal yet.
	needsOrder := c == nil || !m.suggested(name, c.leaf()).renewal(c.leaf()).After(m.now())
	m.mu.Lock()
	defer m.mu.Unlock()
	general := m.record.General.Problem
	switch {
	case a.Problem != "":
		return orderError{problem: a.Problem, isShortenable: a.Next.Sub(a.Tried) > 2*requestPause && general == ""}
	case general != "" && needsOrder && !m.ordering[name]:
		return orderError{problem: general}
	}
	return nil
}

// OrderProblems returns, by certificate name, why orders have failed and when they are retried, or which DNS record they wait
// for. It reads only the stored state, so it works on every manager. It calls wanted only if there are such orders.
func OrderProblems(state *store.Store, s Settings, wanted func() map[string]Wanted) map[string]string {
	m := New(Config{Store: state, Wanted: wanted, Settings: func() Settings { return s }})
	m.begin(s)
	hasProblem := func(a attempts) bool { return a.Problem != "" || a.Waiting != "" }
	if !hasProblem(m.record.General) && !slices.ContainsFunc(slices.Collect(maps.Values(m.record.Names)), hasProblem) {
		return nil
	}
	problems := map[string]string{}
	for _, p := range m.due() {
		c := m.public(s, p.name)
		if waiting := m.attempts(p.name, c).Waiting; waiting != "" {
			problems[p.name] = waiting
		} else if err := m.failure(p.name, c); err != nil {
			problems[p.name] = withNextAttempt(err, p.order, m.now())
		}
	}
	return problems
}

// advice maps ACME error types to messages that explain the error and what to do. Each message takes the
// domain name as its argument.
var advice = map[string]string{
	acme.ProblemTypeConnection: "the certificate authority cannot connect to %s: " +
		"its DNS record must have the public IP addresses of nodes, and firewalls must let ports 80 and 443 through",
	acme.ProblemTypeDNS: "the certificate authority finds no IP address for %s: " +
		"add a DNS record with the public IP addresses of nodes",
	acme.ProblemTypeUnauthorized: "a server outside this cluster answered the certificate authority's challenge for " +
		"%s: its DNS records (A and AAAA) must have only IP addresses of nodes",
	acme.ProblemTypeIncorrectResponse: "a server outside this cluster answered the certificate authority's challenge for " +
		"%s: its DNS records (A and AAAA) must have only IP addresses of nodes",
	acme.ProblemTypeTLS: "the certificate authority cannot establish TLS with %s: " +
		"port 443 must be forwarded to nodes, without another proxy that terminates TLS",
	acme.ProblemTypeCAA: "a CAA record in the DNS forbids this certificate authority to issue a certificate " +
		"for %s: add the authority to the record, or remove the record",
	acme.ProblemTypeRejectedIdentifier: "the certificate authority refuses to issue a certificate for %s: " +
		"use another name, or store a certificate as a secret",
	acme.ProblemTypeUnsupportedIdentifier: "the certificate authority cannot issue a certificate for %s: " +
		"use another name, or store a certificate as a secret",
	acme.ProblemTypeRateLimited: "the certificate authority's rate limit was reached, so the certificate for %s is " +
		"delayed: no action is needed, the order is retried later",
	acme.ProblemTypeInvalidContact: "the certificate authority rejects the email address of the ACME account, so %s has " +
		"no certificate: correct the email address",
	acme.ProblemTypeUnsupportedContact: "the certificate authority rejects the email address of the ACME account, so %s has " +
		"no certificate: correct the email address",
	acme.ProblemTypeExternalAccountRequired: "the certificate authority requires an account created on its website (external " +
		"account binding), which shoal does not support: choose another authority for %s",
}

// describe explains in plain words why a certificate order failed, and what to do.
func describe(err error, name string, s Settings) string {
	var p acme.Problem
	if !errors.As(err, &p) {
		if invalid := s.Validate(); invalid != nil {
			return invalid.Error()
		}
		return fmt.Sprintf("cannot get a certificate from %s: check that the managers can reach it, and check the certificate "+
			"authority settings (%v)", s.directory(), innermost(err))
	}
	for _, sub := range p.Subproblems {
		if advice[p.Type] == "" && advice[sub.Type] != "" {
			p = sub.Problem
		}
	}
	if link := unpauseLink(p); link != "" {
		return fmt.Sprintf("the certificate authority has paused issuance for %s, because too many attempts failed: "+
			"correct its DNS record, then open this link: %s", name, link)
	}
	if p.Type == acme.ProblemTypeUserActionRequired && p.Instance != "" {
		return fmt.Sprintf(
			"the certificate authority requires user action before it issues a certificate for %s: open this link: %s (%s)",
			name,
			p.Instance,
			p.Detail,
		)
	}
	text := "the certificate authority did not issue a certificate for %s; the order will be retried"
	if known, ok := advice[p.Type]; ok {
		text = known
	}
	return fmt.Sprintf(text+" (%s)", name, p.Detail)
}

// unpauseLink returns the URL at which a user can unpause a name that Let's Encrypt has paused, or "" if the
// error has no such URL.
func unpauseLink(p acme.Problem) string {
	for word := range strings.FieldsSeq(p.Detail) {
		if p.Type == acme.ProblemTypeRateLimited && strings.HasPrefix(word, "https://") && strings.Contains(word, "/unpause") {
			return strings.TrimRight(word, ".,;)")
		}
	}
	return ""
}

// innermost unwraps an error completely and returns its root cause.
func innermost(err error) error {
	for {
		inner := errors.Unwrap(err)
		if inner == nil {
			return err
		}
		err = inner
	}
}
