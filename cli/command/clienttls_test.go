package command

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestRefusedHandshakeIsExplained(t *testing.T) {
	s := httptest.NewUnstartedServer(http.NotFoundHandler())
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	// With TLS 1.2, the server rejects the client certificate during the handshake, so the client's request
	// cannot race with the rejection.
	s.TLS = &tls.Config{MaxVersion: tls.VersionTLS12, VerifyPeerCertificate: func([][]byte, [][]*x509.Certificate) error { return errors.New("no") }}
	s.TLS.ClientAuth = tls.RequestClientCert
	s.StartTLS()
	defer s.Close()
	_, refused := s.Client().Get(s.URL)
	for err, want := range map[error]string{
		refused: "shoal client-cert",
		errors.New("remote error: tls: certificate required"): "the cluster has no tokens",
	} {
		if got := tlsRefusal(err); !strings.Contains(got, want) {
			t.Errorf("%v: got %q, want %q", err, got, want)
		}
	}
	if got := tlsRefusal(errors.New("connection refused")); got != "" {
		t.Errorf("got %q for an error that is not about TLS", got)
	}
}
