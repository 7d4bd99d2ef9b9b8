package routeapi_test

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/acme/dns01"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/networks/routeapi"
)

// providerTest gives every test of a DNS provider the same result.
type providerTest struct {
	control.Certificates
	result error
}

func (p providerTest) TestProvider(context.Context, dns01.Provider) error { return p.result }

func TestSetDNSProvider(t *testing.T) {
	w := controltest.New(t)
	w.Upgraded("node1", true)
	admin := w.WithToken(api.TokenRequest{Role: access.Admin})
	set := func(c *control.Control, command string, result error) error {
		provider := api.DNSProvider{Domain: "Shoal.dev.", Method: api.DNSCommand, Command: command}
		request := api.DNSProviderRequest{DNSProvider: provider, Secret: secret.New("TOKEN=hidden")}
		c.Certificates = providerTest{result: result}
		return routeapi.SetDNSProvider(t.Context(), c, request)
	}
	if err := errors.Join(set(admin, "/bin/first", nil), set(admin, "/bin/second", nil)); err != nil {
		t.Fatal(err)
	}
	entries, _ := controltest.Audited(t, admin, 0)
	log := strings.Join(entries, "\n")
	if !strings.Contains(log, "/bin/first") || !strings.Contains(log, "/bin/second") || strings.Contains(log, "hidden") {
		t.Errorf("the audit log must have the programs and no credentials:\n%s", log)
	}

	controltest.WantError(t, set(admin, "third", nil), errdefs.IsInvalidArgument, `--command "third"`)
	controltest.WantError(t, set(admin, "/bin/third", errors.New("wrong key")), errdefs.IsInvalidArgument, "wrong key")
	controltest.WantError(t, set(w.LimitedTo("*"), "/bin/third", errors.New("ran")), errdefs.IsPermissionDenied, "admin role")
	if all := routeapi.DNSProviders(admin); len(all) != 1 || all[0].Domain != "shoal.dev" || all[0].Command != "/bin/second" {
		t.Errorf("after the refusals, the providers are %+v", all)
	}

	if err := routeapi.RemoveDNSProvider(t.Context(), admin, "shoal.dev"); err != nil || w.View().Chunks.Len() != 0 {
		t.Errorf("the credentials were not removed: %v", err)
	}
	controltest.WantError(t, routeapi.RemoveDNSProvider(t.Context(), admin, "shoal.dev"), errdefs.IsNotFound, "no DNS provider")
}

func TestDNSChallengeNotes(t *testing.T) {
	w := controltest.New(t)
	s := w.Create(controltest.Spec("shop_web", controltest.InStack("shop", api.HTTPLabel, "*.shoal.dev,a.shoal.dev,*.shop.test")))
	check := routeapi.Compile(w.Control, w.View()).Check(s, nil)
	const want = "*.shoal.dev gets its certificate with a DNS challenge (delegation)\na.shoal.dev shares the certificate for *.shoal.dev"
	if got := strings.Join(check.CertificateNotes(), "\n"); got != want {
		t.Errorf("the notes are:\n%s", got)
	}
	warnings := routeapi.RunCheck(t.Context(), w.Control, w.View(), check)
	if len(warnings) != 1 || !strings.Contains(warnings[0], `"_acme-challenge.shoal.dev. NS HOST"`) {
		t.Errorf("the warnings are %q", warnings)
	}
}
