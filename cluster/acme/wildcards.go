package acme

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/caddyserver/certmagic"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

func isWildcard(name string) bool { return strings.HasPrefix(name, "*.") }

// wildcardAbove returns the only wildcard that can match a host. For a wildcard, it returns the wildcard itself.
func wildcardAbove(host string) string {
	_, domain, _ := strings.Cut(host, ".")
	return "*." + domain
}

// issues reports whether the certificate for a route's name should come from the ACME CA.
func (s Settings) issues(name string, w Wanted) bool {
	return !w.Internal && w.Secret == "" && uncertifiable(name, s.private()) == ""
}

// sharedWildcard returns the wildcard whose certificate a host should use, or "". Only a route or an administrator
// asks for a wildcard: a host never causes a certificate for names that its author may not route.
func sharedWildcard(v *store.View, s Settings, wanted map[string]Wanted, host string) string {
	wildcard := wildcardAbove(host)
	if wildcard == host {
		return ""
	}
	if w, routed := wanted[wildcard]; routed && s.issues(wildcard, w) {
		return wildcard
	}
	if p, _ := providerOf(v, strings.TrimPrefix(wildcard, "*.")); p.Wildcard && s.issues(wildcard, Wanted{}) {
		return wildcard
	}
	return ""
}

// DNSChallenge describes a certificate that is ordered with a DNS challenge.
type DNSChallenge struct {
	Name   string // the host, or the wildcard that includes it
	Method api.DNSMethod
	Issued bool // the cluster has obtained a certificate for Name before
}

// DNSChallengeFor says how one of the wanted names gets its certificate. ok is false if no DNS challenge is involved.
func DNSChallengeFor(v *store.View, s Settings, wanted map[string]Wanted, name string) (_ DNSChallenge, ok bool) {
	if w, routed := wanted[name]; !routed || !s.issues(name, w) {
		return DNSChallenge{}, false
	}
	if wildcard := sharedWildcard(v, s, wanted, name); wildcard != "" {
		name = wildcard
	}
	method := providerFor(v, name).Method
	return DNSChallenge{Name: name, Method: method, Issued: wasIssued(v, s, name)}, method != ""
}

// wasIssued reports whether the cluster stores a certificate of the ACME CA for a name, even an expired one.
func wasIssued(v *store.View, s Settings, name string) bool {
	_, ok := v.Secrets.One(store.ByName, Prefix+certmagic.StorageKeys.SiteCert(s.key(), name))
	return ok
}

// needsSetup reports whether a name is a wildcard that has no provider, and whose delegation has never worked. Its
// users may be content with the cluster's own CA.
func (m *Manager) needsSetup(s Settings, name string) bool {
	v := m.cfg.Store.View()
	return providerFor(v, name).version == defaultVersion && !wasIssued(v, s, name) && m.attempts(name, nil).Failures == 0
}

// orderedName returns the name whose orders a host depends on: its wildcard, or the host itself.
func (m *Manager) orderedName(s Settings, wanted map[string]Wanted, host string) string {
	wildcard := sharedWildcard(m.cfg.Store.View(), s, wanted, host)
	if wildcard == "" {
		return host
	}
	c := m.public(s, wildcard)
	switch {
	case m.attempts(wildcard, c).Problem == "":
		return wildcard
	case c != nil:
		// The renewal fails. Shortly before the wildcard expires, its hosts try to get their own certificates.
		if leaf := c.leaf(); leaf.NotAfter.Sub(m.now()) > leaf.NotAfter.Sub(leaf.NotBefore)/6 {
			return wildcard
		}
	case providerFor(m.cfg.Store.View(), wildcard).version != defaultVersion && m.public(s, host) == nil:
		return wildcard // An order for the host would fail at the same provider.
	}
	return host
}

// orderable returns the names for which the ACME CA should issue certificates.
func (m *Manager) orderable(s Settings) map[string]Wanted {
	wanted, v := m.wanted(), m.cfg.Store.View()
	out := map[string]Wanted{}
	requests := map[string][]string{} // of the hosts, by wildcard
	for name, w := range wanted {
		if !s.issues(name, w) {
			continue
		}
		wildcard := sharedWildcard(v, s, wanted, name)
		if wildcard != "" {
			requests[wildcard] = append(requests[wildcard], w.Request)
		}
		if wildcard == "" || m.orderedName(s, wanted, name) == name {
			out[name] = w
		}
	}
	// A forced update of any service that shares a wildcard retries its order.
	for wildcard, ofHosts := range requests {
		slices.Sort(ofHosts)
		sum := sha256.Sum256(fmt.Append(nil, out[wildcard].Request, ofHosts))
		out[wildcard] = Wanted{Request: fmt.Sprintf("%x", sum[:8]), Preview: out[wildcard].Preview}
	}
	return out
}

// issuedFor returns the certificate of a name or of its wildcard, whichever expires later, or nil. The wildcard counts
// even if it is no longer wanted, so that its hosts stay trusted until they have their own certificates.
func (m *Manager) issuedFor(s Settings, name string) *pair {
	own, shared := m.public(s, name), m.public(s, wildcardAbove(name))
	if own == nil || shared != nil && !shared.leaf().NotAfter.Before(own.leaf().NotAfter) {
		return shared
	}
	return own
}
