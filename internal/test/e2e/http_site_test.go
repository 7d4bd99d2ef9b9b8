package e2e

import (
	"crypto/x509"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// publicSite deploys a Compose project with a generated domain and its own maintenance page, and updates it in maintenance mode.
func publicSite(t *testing.T, bed *testbed.Bed, roots *x509.CertPool) {
	h, dir := bed.Host(0), t.TempDir()
	const url = "https://site-web.apps.test"
	up := func(version string) string {
		project := `
name: site
services:
  web:
    image: ` + testbed.WebV1 + `
    init: true
    command: sh -c 'mkdir -p /www; cd /www; printf /V.js >index.html; exec httpd -f'
    configs: [closed.html]
    deploy: {update_config: {order: stop-first, monitor: 1s}}
    labels:
      shoal.http: auto
      shoal.http.port: "80"
      shoal.http.redirect-from: www.site.test
      shoal.http.maintenance-page: closed.html
configs:
  closed.html: {content: "<h1>Closed: {{message}}</h1>"}
`
		file := filepath.Join(dir, "compose.yaml")
		project = strings.ReplaceAll(project, "V.js", version+".js")
		if err := os.WriteFile(file, []byte(project), 0o600); err != nil {
			t.Fatal(err)
		}
		return testbed.Must(t, h.Shoal("up", "-f", file))
	}
	testbed.Must(t, h.Shoal("swarm", "update", "--domain", "apps.test"))
	if said := up("old"); !strings.Contains(said, "web: "+url+"\n") {
		t.Errorf("up does not print the URL:\n%s", said)
	}
	c := browser(t, bed.Client(), bed.Host(1), roots, true)
	answers := func(address string, status int, text string) func() error {
		return func() error {
			got, body, location := page(t, c, address, func(r *http.Request) { r.Header.Set("Accept", "text/html") })
			if got != status || !strings.Contains(body+location, text) {
				return fmt.Errorf("%s: %d %s%s, want %d %s", address, got, body, location, status, text)
			}
			return nil
		}
	}
	testbed.Eventually(t, patience, answers(url, http.StatusOK, "/old.js"))
	testbed.Eventually(t, patience, answers("https://www.site.test/a?b", http.StatusMovedPermanently, url+"/a?b"))

	testbed.Must(t, h.Shoal("http", "maintenance", "on", "--message", "<soon>", "site"))
	testbed.Eventually(t, patience, answers(url, http.StatusServiceUnavailable, "<h1>Closed: &lt;soon&gt;</h1>"))
	if said := up("new"); !strings.Contains(said, "maintenance mode is on") {
		t.Errorf("up does not say that the site is closed:\n%s", said)
	}
	testbed.Eventually(t, patience, answers(url, http.StatusServiceUnavailable, "Closed"))
	testbed.Must(t, h.Shoal("http", "maintenance", "off", "site"))
	testbed.Eventually(t, patience, answers(url, http.StatusOK, "/new.js"))
	testbed.Must(t, h.Shoal("stack", "rm", "site"))
}
