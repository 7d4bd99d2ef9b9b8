package console

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/acme/dns01"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

func dnsProviderArea() area {
	return area{
		pages: map[string]page{
			"/dns-providers": {template: "dns providers", title: "DNS providers", section: "routes", load: dnsProviderList},
		},
		actions: map[string]action{
			"set-dns-provider": {
				needs: needsAdmin, label: "Save provider", command: "dns-provider set {domain} {method}", run: setDNSProvider, style: primary,
			},
			"remove-dns-provider": {
				needs: needsAdmin, label: "Remove", command: "dns-provider rm {domain}", run: removeDNSProvider, style: danger,
				title: "Remove the DNS provider of {domain}?",
				ask:   "Its credentials are deleted. Certificates that need this provider can no longer be renewed.",
			},
		},
	}
}

func dnsProviderList(v *visit) (any, error) {
	return v.cluster.DNSProviders(v.Context())
}

func setDNSProvider(ctx context.Context, o *operation) error {
	timeout, timeoutErr := o.durationField("timeout")
	delay, delayErr := o.durationField("delay")
	if err := errors.Join(timeoutErr, delayErr); err != nil {
		return err
	}
	request := api.DNSProviderRequest{NoTest: o.form.Has("no-test")}
	request.DNSProvider = api.DNSProvider{
		Domain: o.field("domain"), Method: api.DNSMethod(o.field("method")), Wildcard: o.form.Has("wildcard"),
		Resolvers: o.listField("resolvers"), Timeout: timeout, Delay: delay, NoCheck: o.form.Has("no-check"),
	}
	// The form hides the fields of the other methods, but they keep what the user has typed.
	switch request.Method {
	case api.DNSUpdate:
		request.Server = o.field("server")
		request.Secret = secret.New(o.multilineField("key"))
	case api.DNSCommand:
		request.Command, request.Raw = o.field("command"), o.form.Has("raw")
		request.Secret = secret.New(o.multilineField("environment"))
	}
	// A checkbox confirms the replacement, because a confirmation page would have to contain the credentials.
	if !o.form.Has("replace") {
		if err := requireNoDNSProvider(ctx, o); err != nil {
			return err
		}
	}
	return o.report(request.Domain, o.Cluster.SetDNSProvider(ctx, request))
}

// requireNoDNSProvider returns an error if the form's domain already has a provider.
func requireNoDNSProvider(ctx context.Context, o *operation) error {
	domain, err := dns01.ParseDomain(o.field("domain"))
	if err != nil {
		return err
	}
	all, err := o.Cluster.DNSProviders(ctx)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(all, func(p api.DNSProvider) bool { return p.Domain == domain }) {
		return fmt.Errorf(`%s already has a DNS provider: select "Replace the existing provider" and save again`, domain)
	}
	return nil
}

func removeDNSProvider(ctx context.Context, o *operation) error {
	return o.report(o.field("domain"), o.Cluster.RemoveDNSProvider(ctx, o.field("domain")))
}
