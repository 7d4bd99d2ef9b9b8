package acme

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/mholt/acmez/v3/acme"

	"github.com/shoal-cluster/shoal/cluster/acme/dns01"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// DNSProblems returns, by certificate name, what the orders with DNS challenges wait for or why they fail. It reads only
// the stored state, so it works on every manager. It calls wanted only if there were such orders.
func DNSProblems(state *store.Store, s Settings, wanted func() map[string]Wanted) map[string]string {
	m := New(Config{Store: state, Wanted: wanted})
	m.begin(s)
	if !slices.ContainsFunc(slices.Collect(maps.Values(m.record.Names)), func(a attempts) bool { return a.Provider != "" }) {
		return nil
	}
	problems := map[string]string{}
	for name := range m.orderable(s) {
		a := m.attempts(name, m.public(s, name))
		if problem := cmp.Or(a.Waiting, a.Problem); problem != "" && a.Provider != "" {
			problems[name] = problem
		}
	}
	return problems
}

// describeDNS explains why a DNS challenge has failed. It returns "" if the order has failed for another reason.
func describeDNS(err error, name string) string {
	if local, ok := errors.AsType[dnsError](err); ok {
		return local.Error()
	}
	if strings.Contains(err.Error(), "no solvers available") { // The ACME client has no type for this error.
		return "the certificate authority offers no DNS challenge for " + name
	}
	p, _ := errors.AsType[acme.Problem](err)
	switch p.Type {
	case acme.ProblemTypeDNS, acme.ProblemTypeUnauthorized, acme.ProblemTypeIncorrectResponse, acme.ProblemTypeConnection:
		return fmt.Sprintf("the certificate authority does not see the TXT record %s (%s): check that port 53 of its name servers "+
			`is open to the internet; "shoal dns-provider set" has --resolver for split-horizon DNS, and --delay for slow DNS hosts`,
			dns01.RecordName(name), p.Detail)
	}
	return ""
}
