package acme

import (
	"fmt"
	"path"
	"slices"
	"strings"
	"time"

	"golang.org/x/net/publicsuffix"

	"github.com/shoal-cluster/shoal/cluster/store"
)

// Let's Encrypt limits the new certificates of a registered domain with a token bucket, which holds 50 and gains one
// every 202 minutes. Renewals are free. Each branch can cause a new certificate, so previews leave a part of the bucket
// to all other hosts.
const (
	domainQuota  = 50
	quotaRefill  = 202 * time.Minute
	quotaReserve = 20
)

// previewsMayOrder returns the time from which a new certificate leaves the reserve untouched. issued has the times at
// which the domain's certificates were first issued.
func previewsMayOrder(issued []time.Time) time.Time {
	var full time.Time // when the bucket is full again
	for _, at := range slices.SortedFunc(slices.Values(issued), time.Time.Compare) {
		full = later(full, at).Add(quotaRefill)
	}
	return full.Add(-(domainQuota - quotaReserve - 1) * quotaRefill)
}

// registeredDomain returns the domain that a CA counts a name toward, such as example.co.uk.
func registeredDomain(name string) string {
	domain, err := publicsuffix.EffectiveTLDPlusOne(name)
	if err != nil {
		return name // The name is a public suffix itself.
	}
	return domain
}

// firstIssued returns when the certificates of a registered domain were first stored. Certificates are kept until they
// expire, so those of removed previews count, too.
func firstIssued(v *store.View, s Settings, domain string) (times []time.Time) {
	for _, f := range below(v, "certificates/"+s.key()) {
		name, isCertificate := strings.CutSuffix(path.Base(f.Spec.Name), ".crt")
		if isCertificate && strings.HasSuffix("."+name, "."+domain) && registeredDomain(name) == domain {
			times = append(times, f.CreatedAt)
		}
	}
	return times
}

// quotaAllows returns the earliest time at which a name may be ordered. Only the first certificate of a preview has to wait.
func quotaAllows(v *store.View, s Settings, name string, w Wanted) time.Time {
	if !w.Preview || s.directory() != LetsEncrypt || wasIssued(v, s, name) {
		return time.Time{}
	}
	return previewsMayOrder(firstIssued(v, s, registeredDomain(name)))
}

// quotaProblem explains why a preview waits for its certificate.
func quotaProblem(name string) error {
	return fmt.Errorf("the certificate is delayed, because previews leave %d of Let's Encrypt's %d new certificates a week for %s "+
		"to other hosts: let the previews share one certificate with \"shoal dns-provider set --wildcard %s delegation\"",
		quotaReserve, domainQuota, registeredDomain(name), strings.TrimPrefix(wildcardAbove(name), "*."))
}
