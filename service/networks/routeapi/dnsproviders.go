package routeapi

import (
	"context"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/acme"
	"github.com/shoal-cluster/shoal/cluster/acme/dns01"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// DNSProviders returns the DNS providers without their credentials.
func DNSProviders(c *control.Control) []api.DNSProvider { return acme.Providers(c.View()) }

// SetDNSProvider adds or replaces the DNS provider of a domain, if it accepts a test record.
func SetDNSProvider(ctx context.Context, c *control.Control, r api.DNSProviderRequest) error {
	if err := c.MayEverything(); err != nil {
		return err
	}
	p := dns01.Provider{DNSProvider: r.DNSProvider, Secret: r.Secret}
	var err error
	if p.Domain, err = dns01.ParseDomain(r.Domain); err == nil {
		err = p.Validate()
	}
	if err != nil {
		return control.Invalid("%v", err)
	}
	if p.Wildcard && !strings.Contains(p.Domain, ".") {
		return control.Invalid("--wildcard: clients do not accept *.%s, a wildcard for a whole top-level domain", p.Domain)
	}
	if !r.NoTest {
		if err := c.Certificates.TestProvider(ctx, p); err != nil {
			return control.Invalid("the DNS provider of %s was not changed, because its test failed (--no-test skips it): %v",
				p.Domain, err)
		}
	}
	return c.Update(ctx, func(tx *store.Tx) error { return acme.SetProvider(tx, p) })
}

// RemoveDNSProvider removes the DNS provider of a domain, with its credentials.
func RemoveDNSProvider(ctx context.Context, c *control.Control, domain string) error {
	if err := c.MayEverything(); err != nil {
		return err
	}
	domain, err := dns01.ParseDomain(domain)
	if err != nil {
		return control.Invalid("%v", err)
	}
	return c.Update(ctx, func(tx *store.Tx) error { return acme.RemoveProvider(tx, domain) })
}
