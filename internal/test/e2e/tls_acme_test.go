package e2e

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"math/big"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// TestCertificateAuthority gets certificates from a real ACME server, with HTTP and DNS challenges.
func TestCertificateAuthority(t *testing.T) {
	t.Parallel()
	b := newDNSBed(t, 1, 1)
	for _, c := range []struct {
		name string
		test func(*testing.T, *dnsBed)
	}{
		{"HTTP challenge", httpChallenge},
		{"DNS challenges", dnsChallenges},
		{"failures outlive the daemon", failuresOutliveDaemon},
	} {
		t.Run(c.name, func(t *testing.T) {
			own := *b
			own.t = t
			c.test(t, &own)
		})
	}
}

// httpChallenge gets a certificate for a domain that resolves to a worker, so the worker gets the challenge request.
func httpChallenge(t *testing.T, b *dnsBed) {
	manager := b.Host(0)
	// The worker's reverse proxy starts with the first route, and the ACME server validates without any delay. If the
	// order came first, it would fail, and the next attempt would use the TLS-ALPN challenge instead.
	create(t, manager, "--name", "shop", "--label", "shoal.http=www.shop.test", "--label", "shoal.http.tls=off", testbed.WebV1)
	plain := browser(t, b.Client(), b.Host(1), nil, false)
	testbed.Eventually(t, patience, func() error {
		_, err := ask(plain, "http://www.shop.test/")
		return err
	})
	update(t, manager, "--detach", "--label-rm", "shoal.http.tls", "shop")
	b.awaitHTTPS(manager, "www.shop.test", "www.shop.test")
	testbed.Eventually(t, patience, func() error {
		_, err := ask(browser(t, b.Client(), b.Host(1), b.roots, false), "https://www.shop.test/")
		return err
	})
	shown(t, func() testbed.Result { return manager.Shoal("http", "ls") }, "authority until")
	if n := validations(t, b, "www.shop.test"); n != 1 {
		t.Errorf("the ACME server validated %d challenges, want only the first, which is the HTTP challenge", n)
	}
}

// validations returns how many challenges for a domain the ACME server has validated, with or without success.
func validations(t *testing.T, b *dnsBed, domain string) int {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(b.Client().LogDir(), "pebble.log"))
	if err != nil {
		t.Fatal(err)
	}
	return strings.Count(string(text), `Value:"`+domain+`"`) // The ACME server logs this text once per challenge.
}

// firstRetryPause is the shortest time between a failed certificate order and the next attempt.
const firstRetryPause = 30 * time.Second

// failuresOutliveDaemon checks that the attempt after a failed certificate order is delayed, even if the daemon
// restarts in the meantime. TestFailuresAreCounted in cluster/acme checks the longer delays after more failures.
func failuresOutliveDaemon(t *testing.T, b *dnsBed) {
	manager := b.Host(0)
	attempts := func() int { return validations(t, b, "wrong.shop.test") }
	problem := func() testbed.Result { return manager.Shoal("http", "ls") }
	began := time.Now()
	create(t, manager, "--name", "wrong", "--label", "shoal.http=wrong.shop.test", testbed.WebV1)
	shown(t, problem, "wrong.shop.test: its DNS record")
	before := attempts()
	if before == 0 {
		t.Fatal("the ACME server has logged no attempt")
	}
	if err := errors.Join(manager.StopShoal(t.Context()), manager.StartShoal(t.Context())); err != nil {
		t.Fatal(err)
	}
	shown(t, problem, "wrong.shop.test: its DNS record")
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
