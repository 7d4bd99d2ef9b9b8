// Package dns01 publishes the TXT records of ACME DNS-01 challenges, and checks that they have propagated.
package dns01

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"path"
	"strconv"
	"strings"
	"time"
	"unicode"

	"golang.org/x/net/idna"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

const (
	defaultTimeout = 10 * time.Minute
	maxWait        = 2 * time.Hour
	maxSecret      = 64 << 10
	maxResolvers   = 8
	dnsPort        = "53"
)

// Provider is a DNS provider with its credentials.
type Provider struct {
	api.DNSProvider
	Secret secret.Value `json:",omitzero"`
}

// ParseDomain returns a provider's domain in lower case and ASCII, without a trailing dot.
func ParseDomain(text string) (string, error) {
	if rest, isWildcard := strings.CutPrefix(text, "*."); isWildcard {
		return "", fmt.Errorf("invalid domain %q: use %q, which includes all names below it", text, rest)
	}
	domain, err := idna.Lookup.ToASCII(strings.TrimSuffix(text, "."))
	if err != nil || !isPlainName(domain) || strings.HasSuffix(domain, ".") || net.ParseIP(domain) != nil {
		return "", fmt.Errorf("invalid domain %q: must be a name such as example.com", text)
	}
	return domain, nil
}

// Validate returns an error that names the flag of the first invalid setting.
func (p Provider) Validate() error {
	if err := p.validateMethod(); err != nil {
		return err
	}
	for _, resolver := range p.Resolvers {
		if _, err := netip.ParseAddrPort(withPort(resolver)); err != nil || !isServer(resolver) {
			return fmt.Errorf("--resolver %q: must be an IP address with an optional port", resolver)
		}
	}
	switch {
	case len(p.Resolvers) > maxResolvers:
		return fmt.Errorf("--resolver is given %d times: the limit is %d", len(p.Resolvers), maxResolvers)
	case p.Timeout < 0 || p.Timeout > maxWait:
		return fmt.Errorf("--timeout %s: must be between 0s and %s", p.Timeout, maxWait)
	case p.Delay < 0 || p.Delay > maxWait:
		return fmt.Errorf("--delay %s: must be between 0s and %s", p.Delay, maxWait)
	case p.NoCheck && (p.Timeout != 0 || len(p.Resolvers) > 0):
		return errors.New("--no-check cannot be combined with --timeout or --resolver, which configure the check")
	}
	return nil
}

func (p Provider) validateMethod() error {
	switch {
	case p.Method != api.DNSDelegation && p.Method != api.DNSUpdate && p.Method != api.DNSCommand:
		return fmt.Errorf("invalid method %q: must be delegation, rfc2136 or exec", p.Method)
	case p.Method != api.DNSUpdate && p.Server != "":
		return fmt.Errorf("--server %q: only the method rfc2136 has a server", p.Server)
	case p.Method != api.DNSCommand && (p.Command != "" || p.Raw):
		return fmt.Errorf("--command and --raw are for the method exec, not %s", p.Method)
	case len(p.Secret.Reveal()) > maxSecret:
		return fmt.Errorf("--secret-file has %d bytes: the limit is %d", len(p.Secret.Reveal()), maxSecret)
	}
	var err error
	switch p.Method {
	case api.DNSUpdate:
		if !isServer(p.Server) {
			return fmt.Errorf("--server %q: the method rfc2136 needs the primary DNS server as HOST or HOST:PORT", p.Server)
		}
		_, err = parseKey(p.Secret)
	case api.DNSCommand:
		if !path.IsAbs(p.Command) || strings.ContainsFunc(p.Command, unicode.IsControl) {
			return fmt.Errorf("--command %q: the method exec needs the absolute path of a program on the managers", p.Command)
		}
		_, err = parseEnvironment(p.Secret)
	case api.DNSDelegation:
		if !p.Secret.IsZero() {
			err = errors.New("the method delegation needs no credentials")
		}
	}
	if err != nil {
		return fmt.Errorf("--secret-file: %w", err)
	}
	return nil
}

// withPort adds the port of DNS to a host that has no port.
func withPort(server string) string {
	if _, _, err := net.SplitHostPort(server); err == nil {
		return server
	}
	return net.JoinHostPort(strings.Trim(server, "[]"), dnsPort)
}

func isServer(server string) bool {
	host, port, err := net.SplitHostPort(withPort(server))
	if err != nil {
		return false
	}
	number, err := strconv.ParseUint(port, 10, 16)
	return err == nil && number > 0 && (net.ParseIP(host) != nil || isPlainName(strings.ToLower(host)))
}

// isPlainName reports whether a lower-case DNS name is safe as the argument of a script. DNS itself allows any byte.
func isPlainName(name string) bool {
	name = strings.TrimSuffix(name, ".")
	for label := range strings.SplitSeq(name, ".") {
		if label == "" || len(label) > 63 || label[0] == '-' || strings.Trim(label, "abcdefghijklmnopqrstuvwxyz0123456789-_") != "" {
			return false
		}
	}
	return len(name) <= 253
}
