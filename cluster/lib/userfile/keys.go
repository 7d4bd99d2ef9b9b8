package userfile

import (
	"bytes"
	"crypto/x509"
	"encoding/asn1"
	"errors"
)

// ErrPuTTYKey is the error for a private key in PuTTY's own format.
var ErrPuTTYKey = errors.New(`the key is in PuTTY's format (.ppk): convert it with "puttygen KEY.ppk -O private-openssh -o KEY", ` +
	`or with "Export OpenSSH key" in PuTTYgen`)

// IsPuTTYKey reports whether decoded text is a private key in PuTTY's own format.
func IsPuTTYKey(text []byte) bool {
	return bytes.HasPrefix(bytes.TrimSpace(text), []byte("PuTTY-User-Key-File-"))
}

// refuseDER returns an error that says how to convert data to PEM, if the data is a certificate or key in the
// binary DER format.
func refuseDER(data []byte) error {
	if _, err := x509.ParseCertificate(data); err == nil {
		return errors.New(`the certificate is in the binary DER format: convert it to PEM with "openssl x509 -inform der -in FILE -out FILE.pem"`)
	}
	// A short text that begins with "0" can be a valid sequence, too. The length of a longer sequence is not UTF-8.
	const longestShortSequence = 129
	var sequence []asn1.RawValue
	if rest, err := asn1.Unmarshal(data, &sequence); err == nil && len(rest) == 0 && len(data) > longestShortSequence {
		return errors.New(`the file is in a binary format for keys and certificates (DER or PKCS #12): ` +
			`convert it to PEM with "openssl pkey -inform der -in FILE" or "openssl pkcs12 -nodes -in FILE"`)
	}
	return nil
}
