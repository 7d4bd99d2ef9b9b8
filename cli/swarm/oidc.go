package swarm

import (
	"context"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
)

// oidcFlags returns the OpenID Connect flags. All of them apply to the provider that --oidc-issuer names.
func oidcFlags() flags.Set {
	return flags.Set{
		flags.Var("oidc-ca", "", "pem-file", "Path to the root CA certificate of a self-hosted OpenID Connect provider", command.ReadPEM),
		flags.Text("oidc-client-id", "", "Client ID that the OpenID Connect provider's tokens must be issued for"),
		flags.Text("oidc-issuer", "", "Accept logins from this OpenID Connect provider, such as https://id.example.com"),
		flags.Bool("oidc-rm", "", "Stop accepting logins from the OpenID Connect provider"),
		flags.List("oidc-role", "", "Grant a role to users whose login has a claim: CLAIM=VALUE:ROLE[@STACK,...], such as group=ops:admin"),
		flags.List("oidc-role-rm", "", "Remove a role mapping that was added with --oidc-role"),
		flags.List("oidc-scope", "", "OpenID Connect scope to request at login, instead of the default scopes"),
	}
}

// setIssuers applies the flags for OpenID Connect to the swarm's spec.
func setIssuers(f flags.Set, spec *swarm.Spec) error {
	if !f.AnyChanged(oidcFlags().Names()...) {
		return nil
	}
	issuers, err := access.ParseIssuers(spec.Labels[api.OIDCLabel])
	if err != nil {
		return fmt.Errorf("the swarm's label %s: %w", api.OIDCLabel, err)
	}
	n, err := pickIssuer(f, issuers)
	if err != nil {
		return err
	}
	switch {
	case f.Bool("oidc-rm") && n == len(issuers):
		return fmt.Errorf("--oidc-rm: the swarm is not configured to accept logins from %s", f.Text("oidc-issuer"))
	case f.Bool("oidc-rm"):
		issuers = slices.Delete(issuers, n, n+1)
	default:
		if n == len(issuers) {
			issuers = append(issuers, access.Issuer{URL: f.Text("oidc-issuer"), Roles: []string{}})
		}
		if err := changeIssuer(f, &issuers[n]); err != nil {
			return err
		}
	}
	if len(issuers) == 0 {
		setLabel(spec, api.OIDCLabel, "")
		return nil
	}
	text, err := json.Marshal(issuers)
	if err != nil {
		return err
	}
	if _, err := access.ParseIssuers(string(text)); err != nil {
		return err
	}
	setLabel(spec, api.OIDCLabel, string(text))
	return nil
}

// pickIssuer returns the index of the OpenID Connect issuer that the flags refer to. For a new issuer, it
// returns len(issuers).
func pickIssuer(f flags.Set, issuers []access.Issuer) (int, error) {
	if url := f.Text("oidc-issuer"); url != "" {
		if n := slices.IndexFunc(issuers, func(i access.Issuer) bool { return i.URL == url }); n >= 0 {
			return n, nil
		}
		return len(issuers), nil
	}
	if len(issuers) != 1 {
		return 0, errors.New("--oidc-issuer is missing: it selects the provider that the other --oidc flags apply to")
	}
	return 0, nil
}

func changeIssuer(f flags.Set, i *access.Issuer) error {
	if f.Changed("oidc-client-id") {
		i.ClientID = f.Text("oidc-client-id")
	}
	if f.Changed("oidc-ca") {
		i.CA = f.Text("oidc-ca")
	}
	if f.Changed("oidc-scope") {
		i.Scopes = f.List("oidc-scope")
	}
	for _, text := range f.List("oidc-role-rm") {
		gone, err := access.ParseMapping(text)
		if err != nil {
			return err
		}
		before := len(i.Roles)
		i.Roles = slices.DeleteFunc(i.Roles, func(r string) bool { m, err := access.ParseMapping(r); return err == nil && m.Same(gone) })
		if len(i.Roles) == before {
			return fmt.Errorf("--oidc-role-rm %s: there is no such role mapping for logins from %s", text, i.URL)
		}
	}
	for _, text := range f.List("oidc-role") {
		if !slices.Contains(i.Roles, text) {
			i.Roles = append(i.Roles, text)
		}
	}
	return nil
}

// showLogins prints login instructions if the cluster accepts OpenID Connect logins.
func showLogins(ctx context.Context, cli *command.CLI, cluster swarm.Swarm) error {
	block, _ := pem.Decode([]byte(cluster.TLSInfo.TrustRoot))
	if block == nil || cluster.Spec.Labels[api.OIDCLabel] == "" {
		return nil
	}
	addr, err := cli.APIAddr(ctx)
	if err != nil {
		return err
	}
	pin := access.Pin(block.Bytes)
	var p format.Page
	p.Line("")
	addr = command.ManagerAddr(&p, addr)
	p.Line("Users log in with")
	p.Line("")
	p.Line("    shoal login --oidc --pin %s %s", pin, addr)
	p.Line("")
	p.Line("CI jobs log in by setting SHOAL_TOKEN to their own ID token:")
	p.Line("")
	p.Line("    SHOAL_HOST=%s SHOAL_PIN=%s shoal service ls", addr, pin)
	return p.Flush(cli.Out)
}
