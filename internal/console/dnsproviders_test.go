package console

import (
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestDNSProviders(t *testing.T) {
	const path = "/shoal/http/dns-providers"
	f := newShopFixture(t)
	f.answers[path] = []api.DNSProvider{{Domain: "acme.test", Method: api.DNSUpdate, Server: "ns.acme.test", Delay: time.Minute}}
	f.open("dns-providers", "", "ns.acme.test", "do/remove-dns-provider")
	f.open("do/set-dns-provider", "domain=ACME.test.&method=delegation", "acme.test already has a DNS provider")
	if len(f.writes) > 0 {
		t.Errorf("sent %v without a confirmation", f.writes)
	}
	f.open("do/set-dns-provider", "domain=new.acme.test&method=delegation", "Done")
	f.open("do/set-dns-provider", "replace=on&domain=acme.test&method=rfc2136&server=ns&key=k3y&command=/left/over", "Done")
	if sent := f.writes[path]; !strings.Contains(sent, `"Server":"ns","Secret":"k3y"`) {
		t.Errorf("sent %s", sent)
	}
	f.answers["/shoal/rights"] = api.Rights{Allowed: []string{"read service"}}
	if strings.Contains(f.open("dns-providers", "", "acme.test"), "do/") {
		t.Error("a viewer has buttons")
	}
}
