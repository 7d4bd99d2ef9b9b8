package cluster

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"time"
)

// explainHandshake adds the likely cause to a TLS handshake error in cases where crypto/tls reports only the symptom.
func explainHandshake(err error, now time.Time) error {
	if _, ok := errors.AsType[tls.RecordHeaderError](err); ok {
		return fmt.Errorf("the server at this address is not a swarm node: check the IP address and port; "+
			"in a network with a login page (captive portal), log in first: %w", err)
	}
	invalid, ok := errors.AsType[x509.CertificateInvalidError](err)
	switch {
	case !ok || invalid.Reason != x509.Expired:
		return err
	case now.Before(invalid.Cert.NotBefore):
		return fmt.Errorf(
			"the clock of this machine is behind the managers' clocks by %s or more: set the correct time: %w",
			invalid.Cert.NotBefore.Sub(now).Round(time.Second),
			err,
		)
	}
	return fmt.Errorf("the certificate of the remote node has expired, or the clock of this machine is ahead: %w", err)
}
