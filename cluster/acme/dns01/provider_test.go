package dns01

import (
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

func TestValidate(t *testing.T) {
	const hidden = "c2VjcmV0"
	const bindKey = "key \"a.\" {\r\n\talgorithm hmac-sha512;\r\n\tsecret \"" + hidden + "\";\r\n};\r\n"
	update := api.DNSProvider{Method: api.DNSUpdate, Server: "2001:db8::1"}
	command := api.DNSProvider{Method: api.DNSCommand, Command: "/bin/dns"}
	for _, tt := range []struct {
		provider     api.DNSProvider
		secret, want string
	}{
		{update, bindKey, ""},
		{update, "HMAC-SHA256:a:" + hidden + "\n", ""},
		{update, "# hmac-sha256:a:" + hidden + "\nkey:\n  - id: a\n    algorithm: hmac-sha256\n    secret: " + hidden, ""},
		{update, bindKey + bindKey, "must have one TSIG key"},
		{update, hidden, "must have one TSIG key"},
		{update, hidden + ":a:hmac-sha256", "algorithm must be"},
		{update, "hmac-sha256:a:!" + hidden, "base64"},
		{command, "# comment\n\nexport A='b c'\r\n", ""},
		{command, "A=b\n" + hidden, "line 2"},
		{command, "A=\x00" + hidden, "line 1"},
		{command, "A=" + strings.Repeat("b", maxSecret), "the limit is"},
		{api.DNSProvider{Method: "route53"}, "", `invalid method "route53"`},
		{api.DNSProvider{Method: api.DNSUpdate}, bindKey, `--server ""`},
		{api.DNSProvider{Method: api.DNSUpdate, Server: "ns:70000"}, bindKey, `--server "ns:70000"`},
		{api.DNSProvider{Method: api.DNSCommand, Command: "dns.sh"}, "", `--command "dns.sh"`},
		{api.DNSProvider{Method: api.DNSDelegation}, hidden, "needs no credentials"},
		{api.DNSProvider{Method: api.DNSDelegation, Raw: true}, "", "--raw"},
		{api.DNSProvider{Method: api.DNSDelegation, Resolvers: []string{"[::1]:5353", "dns.test"}}, "", `--resolver "dns.test"`},
		{api.DNSProvider{Method: api.DNSDelegation, Delay: -time.Second}, "", "--delay -1s"},
		{api.DNSProvider{Method: api.DNSDelegation, NoCheck: true, Timeout: time.Minute}, "", "--no-check"},
	} {
		got := ""
		if err := (Provider{tt.provider, secret.New(tt.secret)}).Validate(); err != nil {
			got = err.Error()
		}
		if (got == "") != (tt.want == "") || !strings.Contains(got, tt.want) || strings.Contains(got, hidden) {
			t.Errorf("%+v with %.40q: got %q, want %q", tt.provider, tt.secret, got, tt.want)
		}
	}
}

func TestParseDomain(t *testing.T) {
	for text, want := range map[string]string{
		"Shop.Test.": "shop.test", "bücher.test": "xn--bcher-kva.test", "lan": "lan",
		"": "", "*.shop.test": "", "a..test": "", "a.test..": "", "../accounts": "", "192.0.2.1": "", "a b": "",
	} {
		if got, err := ParseDomain(text); got != want || (err == nil) != (want != "") {
			t.Errorf("%q: got %q and %v, want %q", text, got, err, want)
		}
	}
}
