package facts

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"

	"github.com/google/go-containerregistry/pkg/v1/remote"
)

// transport returns the HTTP transport for a registry. Like the Docker engine, it trusts the *.crt files in
// the registry's certificate directory, and presents each *.cert file with its *.key file as a client
// certificate.
func (r *Source) transport(host string) (*http.Transport, error) {
	base, ok := remote.DefaultTransport.(*http.Transport)
	if !ok {
		return nil, fmt.Errorf("unexpected transport %T", remote.DefaultTransport)
	}
	t := base.Clone()
	dir := filepath.Join(r.certs, filepath.Base(host))
	entries, err := os.ReadDir(dir)
	if os.IsNotExist(err) {
		return t, nil
	}
	if err != nil {
		return nil, fmt.Errorf("load the certificates for registry %s: %w", host, err)
	}
	t.TLSClientConfig = &tls.Config{MinVersion: tls.VersionTLS12}
	if t.TLSClientConfig.RootCAs, err = x509.SystemCertPool(); err != nil {
		t.TLSClientConfig.RootCAs = x509.NewCertPool()
	}
	for _, e := range entries {
		file := filepath.Join(dir, e.Name())
		switch filepath.Ext(file) {
		case ".crt":
			text, err := os.ReadFile(file)
			if err != nil {
				return nil, fmt.Errorf("load the certificates for registry %s: %w", host, err)
			}
			t.TLSClientConfig.RootCAs.AppendCertsFromPEM(text)
		case ".cert":
			own, err := tls.LoadX509KeyPair(file, strings.TrimSuffix(file, ".cert")+".key")
			if err != nil {
				return nil, fmt.Errorf("load the certificates for registry %s: %w", host, err)
			}
			t.TLSClientConfig.Certificates = append(t.TLSClientConfig.Certificates, own)
		}
	}
	return t, nil
}

// limited is an HTTP transport that aborts registry responses that are too large.
type limited struct{ http.RoundTripper }

func (l limited) RoundTrip(r *http.Request) (*http.Response, error) {
	answer, err := l.RoundTripper.RoundTrip(r)
	if err == nil {
		answer.Body = &limitedBody{ReadCloser: answer.Body, left: maxAnswer}
	}
	return answer, err
}

type limitedBody struct {
	io.ReadCloser
	left int
}

func (b *limitedBody) Read(p []byte) (int, error) {
	if b.left < 0 {
		return 0, fmt.Errorf("the registry's response has more than %d MiB", maxAnswer>>20)
	}
	n, err := b.ReadCloser.Read(p[:min(len(p), b.left+1)])
	b.left -= n
	return n, err
}
