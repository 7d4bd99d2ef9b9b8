package coverage

import (
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
)

// tryDNSProvider routes a wildcard whose DNS provider is unreachable, as the simulation has no DNS server. The service
// must run anyway, the record must be named, and the key must appear nowhere.
func tryDNSProvider(t *trial, _ story.Args) {
	const secret = "c2ltdWxhdGVkIGtleQ=="
	const flags = " --server 198.18.0.253 --resolver 198.18.0.253 --secret-file - NAME.shoal.dev rfc2136"
	t.expectRefusal("dns-provider set NAME.shoal.dev exec", "absolute path")
	t.atEnd("dns-provider rm NAME.shoal.dev")
	t.run("dns-provider set --resolver 198.18.0.253 NAME.shoal.dev delegation")
	t.feed("dns-provider set --no-test"+flags, "hmac-sha256:acme:"+secret)
	t.expectText("the DNS providers", t.run("dns-provider ls"), t.name+".shoal.dev")
	t.startService("--http *.NAME.shoal.dev", t.Image("web:1"))
	record := "_acme-challenge." + t.name + ".shoal.dev"
	t.expectSoon(time.Minute, "the problem with "+record, func() bool {
		return strings.Contains(t.run("http ls --no-trunc"), record) || t.gaveUp
	})
	t.expectText("the explanation of "+t.name, t.run("service explain NAME"), record)
	for _, line := range []string{"dns-provider ls --format json", "audit", "http ls --no-trunc"} {
		t.expect(!strings.Contains(t.run(line), secret), "%q shows the key of a DNS provider", line)
	}
	t.expect(!strings.Contains(t.run("secret ls"), "dns-providers"), "the key of a DNS provider is listed as a secret")
}
