package e2e

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/json"
	"encoding/pem"
	"errors"
	"io"
	"math/big"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"shoal/internal/test/pebble"
	"shoal/internal/test/testbed"
)

// TestCertificateAuthority gets a certificate from a real ACME server, which sends its challenge request to a worker.
func TestCertificateAuthority(t *testing.T) {
	t.Parallel()
	server, names := pebble.Binary(t, "pebble"), pebble.Binary(t, "pebble-challtestsrv")
	bed := swarmOf(t, 1, 1)
	h1, h2, outside := bed.Host(0), bed.Host(1), bed.Client()
	dir := t.TempDir()
	write := func(name string, data []byte) string {
		t.Helper()
		path := filepath.Join(dir, name)
		if err := os.WriteFile(path, data, 0o600); err != nil {
			t.Fatal(err)
		}
		return path
	}
	cert, key := selfSigned(t, outside.IP.String())
	root := write("cert.pem", cert)
	config, err := json.Marshal(map[string]any{"pebble": map[string]any{
		"listenAddress": "0.0.0.0:14000", "managementListenAddress": "0.0.0.0:15000", "httpPort": 80, "tlsPort": 443,
		"certificate": root, "privateKey": write("key.pem", key),
	}})
	if err != nil {
		t.Fatal(err)
	}
	for _, argv := range [][]string{
		{names, "-defaultIPv4", h2.IP.String(), "-defaultIPv6", "", "-dnsserver", "127.0.0.1:8053", "-http01", "", "-https01", "", "-tlsalpn01", "", "-doh", "", "-management", "127.0.0.1:8055"},
		{server, "-config", write("config.json", config), "-dnsserver", "127.0.0.1:8053"},
	} {
		background(t, outside, filepath.Join(dir, filepath.Base(argv[0])+".log"), []string{"PEBBLE_VA_NOSLEEP=1", "PEBBLE_WFE_NONCEREJECT=0"}, argv...)
	}
	authority := "https://" + outside.IP.String() + ":14000/dir"
	// An order that is sent before the ACME server listens would be repeated only after a pause.
	testbed.Eventually(t, patience, func() error { return reach(outside, outside.IP.String()+":14000") })
	testbed.Must(t, h1.Shoal("swarm", "update", "--acme-url", authority, "--acme-root", root, "--acme-email", "admin@shop.test"))
	create(t, h1, "--name", "shop", "--label", "shoal.http=shop.test", testbed.WebV1)

	issuer := &http.Client{Timeout: patience, Transport: &http.Transport{DialContext: outside.Dial, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	testbed.Eventually(t, patience, func() error {
		resp, err := issuer.Get("https://" + outside.IP.String() + ":15000/roots/0")
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		trusted, err := io.ReadAll(resp.Body)
		roots := x509.NewCertPool()
		if err != nil || !roots.AppendCertsFromPEM(trusted) {
			return errors.Join(errors.New("the authority shows no root"), err)
		}
		for _, h := range bed.Hosts() {
			if _, err := ask(browser(t, outside, h, roots, false), "https://shop.test/"); err != nil {
				return errors.Join(err, errors.New(h1.Shoal("http", "ls").Stdout))
			}
		}
		return nil
	})
	shown(t, func() testbed.Result { return h1.Shoal("http", "ls") }, "authority until")
	failuresOutliveDaemon(t, h1, outside, filepath.Join(dir, "pebble.log"))
}

// firstRetryPause is the shortest time between a failed certificate order and the next attempt.
const firstRetryPause = 30 * time.Second

// failuresOutliveDaemon checks that the attempt after a failed certificate order is delayed, even if the daemon
// restarts in the meantime. TestFailuresAreCounted in cluster/acme checks the longer delays after more failures.
func failuresOutliveDaemon(t *testing.T, manager, authority *testbed.Host, log string) {
	t.Helper()
	names := &http.Client{Timeout: patience, Transport: &http.Transport{DialContext: authority.Dial}}
	answer, err := names.Post("http://127.0.0.1:8055/add-a", "application/json", strings.NewReader(`{"host":"wrong.test","addresses":["127.0.0.1"]}`))
	if err != nil {
		t.Fatal(err)
	}
	_ = answer.Body.Close()
	attempts := func() (n int) {
		text, err := os.ReadFile(log)
		if err != nil {
			t.Fatal(err)
		}
		return strings.Count(string(text), `Value:"wrong.test"`) // The ACME server logs this text once per challenge.
	}
	problem := func() testbed.Result { return manager.Shoal("http", "ls") }
	began := time.Now()
	create(t, manager, "--name", "wrong", "--label", "shoal.http=wrong.test", testbed.WebV1)
	shown(t, problem, "wrong.test: its DNS record")
	before := attempts()
	if before == 0 {
		t.Fatal("the ACME server has logged no attempt")
	}
	if err := errors.Join(manager.StopShoal(t.Context()), manager.StartShoal(t.Context())); err != nil {
		t.Fatal(err)
	}
	shown(t, problem, "wrong.test: its DNS record")
	// On a slow machine, the pause before the next attempt may have passed meanwhile.
	n, took := attempts(), time.Since(began)
	if due := int(took / firstRetryPause); n > before+due {
		t.Errorf("%d attempts before the restart, and %d after it, within %s", before, n, took)
	}
}

// selfSigned returns a self-signed certificate for a domain or an IP address, and its key, both in PEM format.
func selfSigned(t testing.TB, host string) (cert, key []byte) {
	t.Helper()
	private, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	c := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: "authority"},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().Add(time.Hour), IsCA: true, BasicConstraintsValid: true,
		KeyUsage: x509.KeyUsageCertSign | x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth},
	}
	if ip := net.ParseIP(host); ip != nil {
		c.IPAddresses = []net.IP{ip}
	} else {
		c.DNSNames = []string{host}
	}
	der, err := x509.CreateCertificate(rand.Reader, c, c, private.Public(), private)
	if err != nil {
		t.Fatal(err)
	}
	raw, err := x509.MarshalPKCS8PrivateKey(private)
	if err != nil {
		t.Fatal(err)
	}
	return pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der}), pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: raw})
}
