package router

import (
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"math/big"
	"net"
	"net/http"
	"syscall"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

func (a *authority) issue(t *testing.T, name string, serial int64) api.TLSCertificate {
	t.Helper()
	of := &x509.Certificate{SerialNumber: big.NewInt(serial), DNSNames: []string{name}, NotAfter: time.Now().Add(time.Hour)}
	der, err := x509.CreateCertificate(rand.Reader, of, a.cert, a.key.Public(), a.key)
	if err != nil {
		t.Fatal(err)
	}
	key, err := x509.MarshalPKCS8PrivateKey(a.key)
	if err != nil {
		t.Fatal(err)
	}
	return api.TLSCertificate{
		Chain: string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: der})),
		Key:   secret.New(string(pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key}))),
	}
}

// TestCertificatesInAdvance checks that the process never has to ask for the certificate of a route.
func TestCertificatesInAdvance(t *testing.T) {
	n := daemon(t, nil)
	set := func(serial int64) {
		if err := n.SetCertificates(t.Context(), api.TLSCertificates{"web.test": n.ca.issue(t, "web.test", serial)}); err != nil {
			t.Fatal(err)
		}
	}
	expect := func(what string, serial int64) {
		eventually(t, what, func() bool {
			conn, err := tls.Dial("tcp", n.secure, &tls.Config{RootCAs: n.ca.roots, ServerName: "web.test"})
			if err != nil {
				return false
			}
			defer conn.Close()
			return conn.ConnectionState().PeerCertificates[0].SerialNumber.Int64() == serial
		})
	}
	s := web(t, task(t, says("ok")))
	s.Labels = map[string]string{"shoal.http": "web.test"}
	set(100)
	n.set(t, s)
	expect("the first certificate is served", 100)
	set(200)
	expect("the renewed certificate is served", 200)
	if err := syscall.Kill(processes(t, n)[0], syscall.SIGKILL); err != nil {
		t.Fatal(err)
	}
	expect("the next process has the certificate", 200)
	if asked := n.ca.asked.Load(); asked > 0 {
		t.Errorf("the process asked %d times", asked)
	}
}

func TestRouteCertificateMustMatch(t *testing.T) {
	a := newAuthority(t)
	var c routeCertificates
	c.set(api.TLSCertificates{
		"*.apps.test": a.issue(t, "*.apps.test", 1), "*.test": a.issue(t, "*.test", 2), "*": a.issue(t, "own.example", 3),
	}, t.Errorf)
	for host, want := range map[string]bool{"a.apps.test": true, "a.test": false, "own.example": true, "other.example": false, "": true} {
		if got := c.get(host) != nil; got != want {
			t.Errorf("%q has a certificate: %t", host, got)
		}
	}
}

func TestNodeWithoutCertificatesAttractsNoClients(t *testing.T) {
	n := daemon(t, nil)
	expect := func(health int, isOpen bool) {
		t.Helper()
		resp, err := http.Get("http://" + n.plain + api.HealthPath)
		if err != nil {
			t.Fatal(err)
		}
		defer resp.Body.Close()
		conn, err := net.Dial("tcp", n.secure)
		if err == nil {
			defer conn.Close()
		}
		if resp.StatusCode != health || (err == nil) != isOpen {
			t.Errorf("health %d, want %d; connection to the HTTPS port: %v", resp.StatusCode, health, err)
		}
	}
	n.AwaitCertificates()
	n.set(t, web(t, task(t, says("ok"))))
	expect(http.StatusServiceUnavailable, false)
	if err := n.SetCertificates(t.Context(), api.TLSCertificates{}); err != nil {
		t.Fatal(err)
	}
	expect(http.StatusOK, true)
}
