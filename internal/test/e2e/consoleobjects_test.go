package e2e

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	neturl "net/url"
	"os"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/chromium"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// TestConsoleForms deploys a stack from git in a browser, restores a volume, and then creates a token and logs in with it.
func TestConsoleForms(t *testing.T) {
	t.Parallel()
	bed := swarmOf(t, 1, 0)
	h := bed.Host(0)
	testbed.Must(t, h.Shoal("swarm", "update", "--ui", "ops.test"))
	v := newViewer(t)
	v.connect(h)
	gitInBrowser(t, v, bed)
	v.leave()
	restoreInBrowser(t, v, h)
	questionsInBrowser(t, v, h)
	logInWithNewToken(t, v, bed)
}

func restoreInBrowser(t *testing.T, v *viewer, h *testbed.Host) {
	create(t, h, "--name", "db", "--mount", "source=orders,target=/data,volume-label=shoal.home=true", testbed.WebV1)
	volumeIs(t, h, "orders", func(s api.VolumeStatus) bool { return s.State == "ready" && !s.Starting })
	file := volumeFile(h, "orders", "table")
	write := func(text string) {
		if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	holds := func(want string) {
		t.Helper()
		if got, err := os.ReadFile(file); err != nil || string(got) != want {
			t.Fatalf("the volume has %q, want %q: %v", got, want, err)
		}
	}
	write("all orders")

	v.open("services/db")
	v.sees("/data is the volume orders")
	v.click("#palette-open")
	v.do(nil, chromium.Type("#palette input", "vol ord\r"))
	v.sees("No backups are recorded")

	v.click("#new-backup summary")
	v.do(nil, chromium.Fill("#new-backup [name=target]", t.TempDir()))
	v.click("#new-backup button")
	v.do(nil, chromium.Fill("[name=passphrase]", "open sesame"), chromium.Fill("[name=repeated]", "open sesame"))
	v.click("#confirmation button")
	v.sees("The backup finished", "every 1d")

	write("a mistake")
	v.click("#snapshots form[action='do/restore-volume'] button")
	v.sees("The data of orders is replaced", "Service db stops")
	holds("a mistake")
	v.click("#confirmation button")
	v.sees("The restore finished", "orders.until-")
	holds("all orders")
	v.usable("volumes/orders")
}

// questionsInBrowser checks that the console asks before it starts a second writer, and before it replaces a volume with data.
func questionsInBrowser(t *testing.T, v *viewer, h *testbed.Host) {
	plan := func(volume string) {
		v.open("deploy")
		file := "services: {db: {image: '" + testbed.WebV1 + "', volumes: ['" + volume + ":/data']}}\n" +
			"volumes: {" + volume + ": {labels: {shoal.home: 'true'}}}\n"
		v.do(nil, chromium.Fill("input[name=stack]", "mail"), chromium.Type("textarea", file))
		v.sees("mail_db", "Deploy mail")
	}
	hasOneWriterOf := func(volume string) {
		t.Helper()
		spec := service(t, h, "mail_db").Spec
		if got, n := spec.TaskTemplate.ContainerSpec.Mounts[0].Source, *spec.Mode.Replicated.Replicas; got != volume || n != 1 {
			t.Fatalf("%d replicas mount %s, want 1 with %s", n, got, volume)
		}
	}
	plan("old")
	v.click("button.go")
	v.sees("mail is deployed", "mail_db", "healthy") // The end of a deployment makes earlier plans obsolete.
	if err := os.WriteFile(volumeFile(h, "mail_old", "inbox"), []byte("mail"), 0o600); err != nil {
		t.Fatal(err)
	}

	v.open("services/mail_db")
	v.do(nil, chromium.Fill("input[name=replicas]", "2"))
	v.click("form[action='do/scale'] button")
	v.sees("2 replicas write to the volume mail_old")
	v.click("#confirm [data-back]")
	v.sees("Revisions")
	hasOneWriterOf("mail_old")

	plan("new")
	v.sees("Confirm: service mail_db would start without its data")
	v.usable("deploy")
	v.click("button.go")
	v.sees("was not confirmed")
	hasOneWriterOf("mail_old")
	plan("new")
	v.click("input[type=checkbox][name=confirmed]")
	v.click("button.go")
	v.sees("mail is deployed", "mail_db", "healthy")
	v.open("services/mail_db")
	v.sees("/data is the volume mail_new")
}

func logInWithNewToken(t *testing.T, v *viewer, bed *testbed.Bed) {
	v.open("access")
	v.click("#new-token summary")
	v.do(nil, chromium.Fill("#new-token [name=name]", "auditor"))
	v.click("#new-token button")
	v.sees("It is not shown again")
	token, err := chromedp.Run(v.tab, chromedp.Evaluate[string](`document.querySelector("#secret").textContent`))
	if err != nil {
		t.Fatal(err)
	}

	v.base = consoleDomainOnLoopback(t, bed, "ops.test")
	v.open("volumes/orders")
	v.do(nil, chromium.Fill("#token", token))
	v.click("form[action=login] button")
	v.sees("auditor", "Log out", "The restore finished")
	if text := v.text(); strings.Contains(text, "Back up now") {
		t.Errorf("the role view has the buttons of an administrator:\n%s", text)
	}
}

// consoleDomainOnLoopback returns a URL at which the browser reaches the console's domain, which has no DNS record.
func consoleDomainOnLoopback(t *testing.T, bed *testbed.Bed, domain string) string {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(testbed.Must(t, bed.Host(0).Shoal("http", "ca"))))
	transport := &http.Transport{
		TLSClientConfig: &tls.Config{RootCAs: roots},
		DialContext: func(ctx context.Context, network, _ string) (net.Conn, error) {
			return bed.Client().Dial(ctx, network, bed.Host(0).IP.String()+":443")
		},
	}
	server := httptest.NewServer(&httputil.ReverseProxy{
		Transport: transport,
		Rewrite:   func(r *httputil.ProxyRequest) { r.SetURL(&neturl.URL{Scheme: "https", Host: domain}) },
		ErrorLog:  log.New(io.Discard, "", 0),
	})
	t.Cleanup(func() {
		_ = server.Config.Close() // Unlike server.Close, this does not wait for the streams of open pages.
		transport.CloseIdleConnections()
	})
	testbed.Eventually(t, patience, func() error {
		response, err := server.Client().Get(server.URL)
		if err != nil {
			return err
		}
		defer response.Body.Close()
		if response.StatusCode != http.StatusUnauthorized {
			return fmt.Errorf("without a login: %s", response.Status)
		}
		return nil
	})
	return server.URL + "/"
}
