package login

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
)

// PinnedClient returns an HTTP client that verifies the cluster by the pin (hash) of its root certificate.
// Every access token contains the pin, so a user needs nothing but the token. host is the name that the
// client connects to.
func PinnedClient(pin, host string) *http.Client {
	return &http.Client{CheckRedirect: client.CheckRedirect, Transport: &http.Transport{TLSClientConfig: PinnedTLS(pin, host)}}
}

// PinnedTLS returns the TLS settings of PinnedClient.
func PinnedTLS(pin, host string) *tls.Config {
	return &tls.Config{
		MinVersion: tls.VersionTLS12,
		ServerName: host,
		// The first protocol makes the reverse proxy of a node pass the connection on to a manager.
		NextProtos:         []string{api.APIProtocol, "http/1.1"},
		InsecureSkipVerify: true, // VerifyConnection verifies the server against the pinned root certificate instead
		VerifyConnection:   func(cs tls.ConnectionState) error { return verifyPin(pin, host, cs.PeerCertificates) },
	}
}

// fetchRootTimeout is the timeout for fetching a server's certificate.
const fetchRootTimeout = 20 * time.Second

// FetchRoot returns the root certificate of the cluster at address. If pin is empty, the result is whichever
// root the server presents, and must not be trusted until a user has verified it.
func FetchRoot(ctx context.Context, address, pin string) (*x509.Certificate, error) {
	ctx, cancel := context.WithTimeout(ctx, fetchRootTimeout)
	defer cancel()
	var root *x509.Certificate
	host := HostOf(address)
	config := PinnedTLS(pin, host)
	config.VerifyConnection = func(cs tls.ConnectionState) error {
		for _, c := range cs.PeerCertificates {
			if access.Pin(c.Raw) == pin || pin == "" {
				root = c // Keep the last matching certificate in the chain as the root, because a server sends its own certificate first.
			}
		}
		if root == nil {
			return verifyPin(pin, host, cs.PeerCertificates)
		}
		return verifyPin(access.Pin(root.Raw), host, cs.PeerCertificates)
	}
	conn, err := (&tls.Dialer{Config: config}).DialContext(ctx, "tcp", strings.TrimPrefix(address, "tcp://"))
	if err != nil {
		return nil, err
	}
	return root, conn.Close()
}

func verifyPin(pin, host string, chain []*x509.Certificate) error {
	roots, between := x509.NewCertPool(), x509.NewCertPool()
	found := false
	for _, c := range chain {
		if access.Pin(c.Raw) == pin {
			roots.AddCert(c)
			found = true
		} else {
			between.AddCert(c)
		}
	}
	if !found || len(chain) == 0 {
		return errors.New("the server does not belong to the cluster that issued the token, or the cluster's root certificate " +
			"has been replaced: ask an administrator for a new token or certificate pin, or, if this is the console's domain, " +
			`to run "shoal swarm update --ui-api"`)
	}
	_, err := chain[0].Verify(x509.VerifyOptions{DNSName: host, Roots: roots, Intermediates: between})
	return err
}
