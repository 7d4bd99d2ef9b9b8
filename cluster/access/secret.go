package access

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base32"
	"errors"
	"strings"
)

// Secret is the credential that the holder of an API token presents. Its format is shoal_PIN_ID_KEY.
type Secret struct {
	// Pin identifies the cluster's root CA certificate, so that a client can verify the cluster without a
	// separate CA file.
	Pin string
	ID  string // the ID of the token
	Key string // 160 random bits
}

const (
	secretPrefix = "shoal"
	pinBytes     = 16
	keyBytes     = 20
)

// tokenEncoding returns a base32 encoding with only lowercase letters and digits, so that a double click selects a
// whole token.
func tokenEncoding() *base32.Encoding {
	return base32.NewEncoding("abcdefghijklmnopqrstuvwxyz234567").WithPadding(base32.NoPadding)
}

// Pin returns the identifier of a root certificate, from its DER form.
func Pin(root []byte) string {
	sum := sha256.Sum256(root)
	return tokenEncoding().EncodeToString(sum[:pinBytes])
}

// NewSecret returns a new secret for a token.
func NewSecret(root []byte, id string) Secret {
	key := make([]byte, keyBytes)
	rand.Read(key) // Read never returns an error, because crypto/rand crashes the program instead.
	return Secret{Pin: Pin(root), ID: id, Key: tokenEncoding().EncodeToString(key)}
}

// String returns the token secret in the format that users copy and paste.
func (s Secret) String() string {
	return strings.Join([]string{secretPrefix, s.Pin, s.ID, s.Key}, "_")
}

// Hash returns the hash that the cluster stores instead of the token secret.
func (s Secret) Hash() []byte {
	sum := sha256.Sum256([]byte(s.Key))
	return sum[:]
}

// fingerprintBytes is the length of a secret's fingerprint. It is long enough to distinguish the few secrets
// that one token has had.
const fingerprintBytes = 6

// SecretFingerprint returns a short identifier for a token secret, given its stored hash. It returns "" if
// the hash is empty. The fingerprint cannot be used to log in or to recover the secret.
func SecretFingerprint(hash []byte) string {
	if len(hash) == 0 {
		return ""
	}
	sum := sha256.Sum256(append([]byte("shoal token secret "), hash...))
	return tokenEncoding().EncodeToString(sum[:fingerprintBytes])
}

// Matches compares the secret with a stored hash in constant time.
func (s Secret) Matches(hash []byte) bool { return subtle.ConstantTimeCompare(s.Hash(), hash) == 1 }

// ParseSecret parses a token secret. Its errors never quote the token, because errors are logged.
func ParseSecret(text string) (Secret, error) {
	parts := strings.Split(strings.TrimSpace(text), "_")
	if parts[0] != secretPrefix {
		return Secret{}, errors.New("a shoal token must begin with " + secretPrefix + "_")
	}
	if len(parts) != 4 || len(parts[1]) != tokenEncoding().EncodedLen(pinBytes) || parts[2] == "" || len(parts[3]) != tokenEncoding().EncodedLen(keyBytes) {
		return Secret{}, errors.New("the token is incomplete: check that you copied all of it")
	}
	return Secret{Pin: parts[1], ID: parts[2], Key: parts[3]}, nil
}
