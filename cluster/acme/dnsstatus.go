package acme

import (
	"errors"
	"fmt"
	"strings"

	"github.com/mholt/acmez/v3/acme"

	"github.com/shoal-cluster/shoal/cluster/acme/dns01"
)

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
