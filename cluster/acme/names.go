package acme

import (
	"net/netip"
	"slices"
	"strings"
)

// reservedDomains are never delegated in the public DNS, so no public CA issues certificates for names under
// them. The list has IANA's special-use names, the name that ICANN reserved for private networks, and names
// that private networks have used for so long that ICANN does not delegate them either.
var reservedDomains = []string{
	"alt", "arpa", "example", "example.com", "example.net", "example.org", "internal", "invalid",
	"local", "localhost", "onion", "test",
	"corp", "home", "intranet", "lan", "localdomain", "mail", "private",
}

// canonical normalizes a host name to the form that clients request: lower case, without a trailing dot, and
// without brackets around an IPv6 address.
func canonical(name string) string {
	name = strings.ToLower(strings.TrimSuffix(name, "."))
	if strings.HasPrefix(name, "[") {
		name = strings.TrimSuffix(name[1:], "]")
	}
	return name
}

// Public reports whether the certificate for a name comes from a public CA, which looks up the name in the
// public DNS.
func (s Settings) Public(name string) bool {
	return !s.private() && !isWildcard(name) && uncertifiable(canonical(name), false) == ""
}

// uncertifiable returns the reason why an ACME CA cannot issue a certificate for a host or
// wildcard, or "" if it can. A private CA, which the cluster's administrator trusts explicitly, can also
// issue certificates for reserved domains.
func uncertifiable(name string, private bool) string {
	name, wildcard := strings.CutPrefix(name, "*.")
	_, notAddress := netip.ParseAddr(name)
	switch {
	case notAddress == nil:
		return "the name is an IP address"
	case wildcard && !strings.Contains(name, "."):
		return "clients do not accept a wildcard for a whole top-level domain"
	case !hostname(name):
		return "the name is not a valid host name"
	case strings.Contains(name, "_"):
		return "certificate authorities do not issue certificates for names with an underscore"
	case name == "localhost" || strings.HasSuffix(name, ".localhost"):
		return "localhost is a different host on every computer"
	case private:
		return ""
	case !strings.Contains(name, "."):
		return "the name has no domain"
	}
	if i := slices.IndexFunc(reservedDomains, func(d string) bool { return name == d || strings.HasSuffix(name, "."+d) }); i >= 0 {
		return "." + reservedDomains[i] + " is not in the public DNS"
	}
	return ""
}

// local reports whether the cluster's local CA can issue a certificate for a name. It can for any valid host
// name, wildcard or IP address.
func local(name string) bool {
	_, err := netip.ParseAddr(name)
	return err == nil || hostname(strings.TrimPrefix(name, "*."))
}

// hostname reports whether a name is a valid host name for a certificate. Internationalized names must be in
// their encoded form (xn--...), as clients send them.
func hostname(name string) bool {
	if name == "" || len(name) > 253 {
		return false
	}
	for label := range strings.SplitSeq(name, ".") {
		if label == "" || len(label) > 63 || label[0] == '-' || label[len(label)-1] == '-' ||
			strings.Trim(label, "abcdefghijklmnopqrstuvwxyz0123456789-_") != "" {
			return false
		}
	}
	return true
}
