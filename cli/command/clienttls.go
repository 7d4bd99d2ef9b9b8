package command

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"strings"

	"github.com/docker/docker/client"
)

// certClient returns an HTTP client that uses the files of --tlscacert, --tlscert and --tlskey. Docker's client
// could load them, but it reads files without a size limit.
func certClient(files [3]string) (*http.Client, error) {
	var content [3][]byte
	for i, flag := range []string{"--tlscacert", "--tlscert", "--tlskey"} {
		data, err := ReadText(files[i])
		if err != nil {
			return nil, fmt.Errorf("%s: %w", flag, err)
		}
		content[i] = data
	}
	roots := x509.NewCertPool()
	if !roots.AppendCertsFromPEM(content[0]) {
		return nil, fmt.Errorf("--tlscacert: %s has no certificate in PEM format", files[0])
	}
	pair, err := tls.X509KeyPair(content[1], content[2])
	if err != nil {
		return nil, fmt.Errorf("--tlscert %s and --tlskey %s must be a certificate and its unencrypted key: %w", files[1], files[2], err)
	}
	config := &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: roots, Certificates: []tls.Certificate{pair}}
	return &http.Client{Transport: &http.Transport{TLSClientConfig: config}, CheckRedirect: client.CheckRedirect}, nil
}

// tlsRefusal explains why a manager aborted the TLS handshake. It returns "" for any other error. A TLS alert
// cannot carry a reason, and Docker's client keeps only the text of the error.
func tlsRefusal(err error) string {
	switch text := err.Error(); {
	case strings.Contains(text, "remote error: tls: certificate required"):
		return `it requires a client certificate, because the cluster has no tokens. If you used a token, the token was removed. ` + `Ask an administrator to run "shoal token create" or "shoal client-cert"`
	case strings.Contains(text, "remote error: tls: bad certificate"):
		return `your client certificate has expired or is not from the cluster's current CA, or your token was removed. ` + `Ask an administrator to run "shoal client-cert" or "shoal token create"`
	}
	return ""
}
