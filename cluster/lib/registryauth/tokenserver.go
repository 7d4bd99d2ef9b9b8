// Package registryauth has what all clients of image registries need to know about logins: which token servers a
// registry may name, and how a registry says that a login has expired.
package registryauth

import (
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"sync"

	"github.com/shoal-cluster/shoal/cluster/lib/lazyregexp"
)

// aliasDomain is the domain of the names that stand for IP addresses. No name below .invalid ever resolves.
const aliasDomain = ".token-server.invalid"

var realmParameter = lazyregexp.New(`(?i)\brealm="([^"]*)"`)

// TokenServers is an HTTP transport that lets go-containerregistry log in to a self-hosted registry.
//
// The library refuses a token server with a private IP address, unless the server also has the registry's port, and it
// has no option to change that. GitLab uses another port. So the transport gives the library a name for a token server
// that belongs to the registry, and replaces that name with the IP address in each request. The next transport sees
// the real address, and can still refuse it.
type TokenServers struct {
	registry string
	next     http.RoundTripper
	// addresses maps the aliases that the library was given to the real host and port.
	addresses sync.Map
}

// NewTokenServers returns a transport for the requests to one registry, which is given as HOST or HOST:PORT.
func NewTokenServers(registry string, next http.RoundTripper) *TokenServers {
	return &TokenServers{registry: registry, next: next}
}

// RoundTrip implements http.RoundTripper.
func (t *TokenServers) RoundTrip(r *http.Request) (*http.Response, error) {
	if address, isAlias := t.addresses.Load(r.URL.Host); isAlias {
		r = r.Clone(r.Context())
		r.URL.Host = address.(string)
		r.Host = r.URL.Host
	}
	answer, err := t.next.RoundTrip(r)
	if err != nil || r.URL.Host != t.registry {
		return answer, err
	}
	challenges := answer.Header["Www-Authenticate"]
	for i, challenge := range challenges {
		challenges[i] = t.withAlias(challenge, r.URL)
	}
	return answer, nil
}

// withAlias replaces the token server's IP address in a challenge with a name, if the server belongs to the registry.
func (t *TokenServers) withAlias(challenge string, registry *url.URL) string {
	found := realmParameter().FindStringSubmatch(challenge)
	if found == nil {
		return challenge
	}
	realm, err := url.Parse(found[1])
	if err != nil || realm.Host == registry.Host || !belongsTo(realm.Hostname(), registry.Hostname()) {
		return challenge
	}
	alias := strings.NewReplacer(".", "-", ":", "-").Replace(realm.Hostname()) + aliasDomain
	if realm.Port() != "" {
		alias = net.JoinHostPort(alias, realm.Port())
	}
	t.addresses.Store(alias, realm.Host)
	realm.Host = alias
	return strings.Replace(challenge, found[0], `realm="`+realm.String()+`"`, 1)
}

// belongsTo reports whether a token server has the IP address of its registry, or both have private IPv4 addresses.
// Private IPv6 addresses do not count, because the metadata service of AWS has one.
func belongsTo(tokenServer, registry string) bool {
	server, err := netip.ParseAddr(tokenServer)
	if err != nil || server.Zone() != "" {
		return false
	}
	if registry == "localhost" {
		return server.IsLoopback()
	}
	own, err := netip.ParseAddr(registry)
	return err == nil && (server == own || server.Is4() && server.IsPrivate() && own.IsPrivate())
}
