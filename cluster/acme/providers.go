package acme

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/acme/dns01"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// providerFolder has one internal secret for each DNS provider. A user's secret would not do: whoever could mount it
// would control the DNS zone, and whoever could replace it would choose the environment of a program that runs as root.
const providerFolder = "dns-providers/"

// provider is a stored DNS provider. The zero value means that a name gets no DNS challenges.
type provider struct {
	dns01.Provider
	// version changes whenever the provider is set.
	version string
}

// defaultVersion marks the delegation that a wildcard uses if its domain has no provider.
const defaultVersion = "default"

// SetProvider adds or replaces the DNS provider of a domain.
func SetProvider(tx *store.Tx, p dns01.Provider) error {
	data, err := json.Marshal(p)
	if err != nil {
		return err
	}
	return put(tx, providerFolder+p.Domain, data)
}

// RemoveProvider removes the DNS provider of a domain. Its certificates stay.
func RemoveProvider(tx *store.Tx, domain string) error {
	f, ok := tx.Secrets.One(store.ByName, Prefix+providerFolder+domain)
	if !ok {
		return errdefs.ErrNotFound.WithMessage(fmt.Sprintf(`domain %s has no DNS provider: see "shoal dns-provider ls"`, domain))
	}
	if err := deleteChunks(tx, f); err != nil {
		return err
	}
	return tx.Delete(api.KindSecret, f.ID)
}

// Providers returns all DNS providers without their credentials, sorted by domain.
func Providers(v *store.View) []api.DNSProvider {
	all := []api.DNSProvider{}
	for _, f := range below(v, providerFolder) {
		if p, ok := ProviderIn(v, f); ok {
			all = append(all, p)
		}
	}
	slices.SortFunc(all, func(a, b api.DNSProvider) int { return strings.Compare(a.Domain, b.Domain) })
	return all
}

// ProviderIn returns the DNS provider that a secret stores, without its credentials. ok is false for other secrets.
func ProviderIn(v *store.View, f *api.File) (_ api.DNSProvider, ok bool) {
	domain, ok := strings.CutPrefix(f.Spec.Name, Prefix+providerFolder)
	if !ok {
		return api.DNSProvider{}, false
	}
	p, ok := providerOf(v, domain)
	return p.DNSProvider, ok
}

// providerOf returns the provider that is stored for exactly this domain.
func providerOf(v *store.View, domain string) (p provider, ok bool) {
	f, ok := v.Secrets.One(store.ByName, Prefix+providerFolder+domain)
	if !ok {
		return provider{}, false
	}
	data, ok := f.Join(v.Chunks.Get)
	if !ok || json.Unmarshal(data, &p.Provider) != nil {
		return provider{}, false
	}
	p.version = fmt.Sprintf("%s/%d", f.ID, f.Number)
	return p, true
}

// providerFor returns the provider with the longest domain that includes a host or wildcard.
func providerFor(v *store.View, name string) (p provider) {
	base := strings.TrimPrefix(name, "*.")
	for domain := base; domain != ""; _, domain, _ = strings.Cut(domain, ".") {
		if stored, ok := providerOf(v, domain); ok {
			return stored
		}
	}
	if isWildcard(name) {
		p.Domain, p.Method, p.version = base, api.DNSDelegation, defaultVersion
	}
	return p
}
