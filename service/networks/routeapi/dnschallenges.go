package routeapi

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/acme"
	"github.com/shoal-cluster/shoal/cluster/acme/dns01"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// WantedCertificates returns the domains of all HTTPS routes in a view.
func WantedCertificates(v *store.View) map[string]acme.Wanted {
	services := newHTTPServices()
	services.Follow(v, nil, true)
	return services.Certificates(v)
}

// OrderProblems returns, by certificate name, why an order has failed, or which DNS record it waits for.
func OrderProblems(state *store.Store) map[string]string {
	v := state.View()
	return acme.OrderProblems(state, control.AcmeSettings(v), func() map[string]acme.Wanted { return WantedCertificates(v) })
}

// dnsChallenges returns the domains of a service whose certificates are ordered with DNS challenges.
func (r *Compiled) dnsChallenges(s *api.Service) map[string]acme.DNSChallenge {
	if !api.RoutesHTTP(s.Spec.Labels) {
		return nil
	}
	all, settings := r.all(), control.AcmeSettings(r.view)
	challenges := map[string]acme.DNSChallenge{}
	wanted := map[string]acme.Wanted{} // only the service's domains and their wildcards
	for _, one := range all.routes[s.ID] {
		for _, host := range one.Hosts() {
			_, parent, _ := strings.Cut(host, ".")
			for _, name := range []string{host, "*." + parent} {
				if source, ok := all.table.Hosts()[name]; ok {
					wanted[name] = acme.Wanted{Internal: source.Internal, Secret: source.Secret}
				}
			}
			if challenge, ok := acme.DNSChallengeFor(r.view, settings, wanted, host); ok && one.Secure {
				challenges[host] = challenge
			}
		}
	}
	return challenges
}

// CertificateNotes says, for a plan, which domains get their certificates with DNS challenges.
func (c Check) CertificateNotes() (notes []string) {
	for _, host := range slices.Sorted(maps.Keys(c.challenges)) {
		notes = append(notes, certificateNote(host, c.challenges[host].Name, c.challenges[host].Method))
	}
	return notes
}

// delegationWarnings names the NS records that new certificates need.
func (c Check) delegationWarnings() (warnings []string) {
	for _, challenge := range c.challenges {
		if challenge.Method == api.DNSDelegation && !challenge.Issued {
			warnings = append(warnings, fmt.Sprintf("the certificate for %s needs an NS record: unless it exists, %s",
				challenge.Name, dns01.DelegationAdvice(challenge.Name)))
		}
	}
	slices.Sort(warnings)
	return slices.Compact(warnings)
}

// ExplainCertificates describes the certificates of a service that are ordered with DNS challenges, and their problems.
func (r *Compiled) ExplainCertificates(c *control.Control, s *api.Service) (notes []string) {
	challenges := r.dnsChallenges(s)
	if len(challenges) == 0 || c.Certificates == nil {
		return nil
	}
	for _, status := range c.Certificates.Status() {
		if _, ok := challenges[status.Name]; !ok || status.DNS == "" {
			continue
		}
		note := certificateNote(status.Name, cmp.Or(status.Wildcard, status.Name), status.DNS)
		if status.Problem != "" {
			note += ": " + status.Problem
		}
		notes = append(notes, note)
	}
	return notes
}

func certificateNote(host, certificate string, method api.DNSMethod) string {
	if certificate != host {
		return fmt.Sprintf("%s shares the certificate for %s", host, certificate)
	}
	return fmt.Sprintf("%s gets its certificate with a DNS challenge (%s)", host, method)
}
