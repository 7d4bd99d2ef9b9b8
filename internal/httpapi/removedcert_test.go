package httpapi

import (
	"crypto/tls"
	"io"
	"net/http"
	"strings"
	"testing"

	"go.uber.org/zap"
)

// TestRemovedCertificateIsExplained checks that a client whose certificate was removed gets an explanation
// instead of a TLS error, and that the rejection is recorded in the audit log.
func TestRemovedCertificateIsExplained(t *testing.T) {
	t.Parallel()
	h := newHarness(t, noEngine)
	h.found()
	refusals := &journal{}
	h.handler.(*server).journal = refusals
	guard := &laggingGuard{} // this authenticator never recognizes the client's certificate
	l, err := ListenTLS("127.0.0.1:0", guard, zap.NewNop())
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() { done <- ServeTLS(t.Context(), l, h.handler, guard, zap.NewNop()) }()
	t.Cleanup(func() { <-done })
	cert, err := selfSigned("ann")
	if err != nil {
		t.Fatal(err)
	}
	config := &tls.Config{InsecureSkipVerify: true, Certificates: []tls.Certificate{*cert}}
	resp, err := (&http.Client{Transport: &http.Transport{TLSClientConfig: config}}).Get("https://" + l.Addr().String() + "/nodes")
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	const want = "the certificate of ann was removed"
	body, _ := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusUnauthorized || !resp.Close || !strings.Contains(string(body), want) {
		t.Errorf("got %d %s, connection closed: %v", resp.StatusCode, body, resp.Close)
	}
	if len(*refusals) != 1 || !strings.Contains((*refusals)[0], want) {
		t.Errorf("the audit log has %q", *refusals)
	}
}
