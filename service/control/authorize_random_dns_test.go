package control_test

import (
	"strings"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/acme"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/networks/routeapi"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/secrets"
)

const (
	dnsDomain      = "shoal.dev"
	blogHost       = "www.blog." + dnsDomain
	ourDNSProgram  = "/usr/local/bin/dns"
	providerSecret = acme.Prefix + "dns-providers/" + dnsDomain
)

func (r *requests) setDNSProvider(c *control.Control, program string) error {
	provider := api.DNSProvider{Domain: dnsDomain, Method: api.DNSCommand, Command: program}
	return routeapi.SetDNSProvider(r.T.Context(), c, api.DNSProviderRequest{DNSProvider: provider, NoTest: true})
}

func (r *requests) prepareDNS() {
	if err := r.setDNSProvider(r.admin, ourDNSProgram); err != nil {
		r.T.Fatal(err)
	}
	controltest.MustCreate(r.T, r.admin, controltest.Spec("blog_site", controltest.InStack("blog", api.HTTPLabel, blogHost)))
}

// useDNS lets the limited caller ask for a certificate, or for the DNS provider and its credentials.
func (r *requests) useDNS() {
	ctx := r.T.Context()
	stored, _ := r.View().Secrets.One(store.ByName, providerSecret)
	host := pick(r, "*.shop.", "*.blog.", "*.", "x.blog.") + dnsDomain
	spec := controltest.Spec(pick(r, "shop_site", "shop_page"), controltest.InStack("shop", api.HTTPLabel, host))
	switch r.rand.IntN(6) {
	case 0:
		r.note("dns-provider set", "", r.setDNSProvider(r.shop(), "/bin/sh"))
	case 1:
		r.note("dns-provider rm", "", routeapi.RemoveDNSProvider(ctx, r.shop(), dnsDomain))
	case 2:
		r.note("secret rm", providerSecret, secrets.Remove(ctx, r.shop(), api.KindSecret, stored.ID))
	case 3:
		reference := controltest.SecretRef(providerSecret, "key", "0")
		reference.SecretID = stored.ID
		spec.TaskTemplate.ContainerSpec.Secrets = []*swarm.SecretReference{reference}
		fallthrough
	default:
		_, err := serviceapi.Create(ctx, r.shop(), spec, "")
		r.note("route", describeSpec(&spec), err)
	}
}

// beyondDNS describes what the limited caller has gained through DNS challenges, or returns "".
func beyondDNS(v *store.View) string {
	if all := acme.Providers(v); len(all) != 1 || all[0].Command != ourDNSProgram {
		return "the DNS provider has changed"
	}
	for s := range v.Services.All() {
		for _, reference := range s.Spec.TaskTemplate.ContainerSpec.Secrets {
			if reference.SecretName == providerSecret {
				return s.Spec.Name + " has the credentials of the DNS provider"
			}
		}
	}
	wanted := routeapi.WantedCertificates(v)
	if _, ok := wanted[blogHost]; !ok {
		return blogHost + " gets no certificate"
	}
	for name := range wanted {
		challenge, _ := acme.DNSChallengeFor(v, acme.Settings{}, wanted, name)
		if domain, isWildcard := strings.CutPrefix(challenge.Name, "*"); isWildcard && strings.HasSuffix(blogHost, domain) {
			return "the certificate " + challenge.Name + " is for the domain of another stack"
		}
	}
	return ""
}
