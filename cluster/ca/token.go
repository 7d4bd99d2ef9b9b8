package ca

import (
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"crypto/x509"
	"fmt"
	"math/big"
	"strings"

	"github.com/containerd/errdefs"
)

const (
	tokenPrefix  = "SWMTKN"
	tokenVersion = "1"
	digestLength = 50 // the number of base36 digits needed for 256 bits
	secretLength = 25 // the number of base36 digits, which gives 129 bits
)

// Token is a join token. Its digest pins the cluster's root certificate, and its secret determines the role
// of the joining node.
type Token struct {
	Digest string // 50 base36 digits, see Digest
	Secret string // 25 base36 digits
}

// NewSecret returns a random secret for one role's join token.
func NewSecret() string { return randomDigits(secretLength) }

// Digest returns the SHA-256 hash of a root certificate as 50 base36 digits. The hash covers the DER
// encoding, so changing the line breaks of the PEM file does not affect it.
func Digest(root *x509.Certificate) string {
	sum := sha256.Sum256(root.Raw)
	digits := new(big.Int).SetBytes(sum[:]).Text(36)
	return strings.Repeat("0", digestLength-len(digits)) + digits
}

// String returns the join token in the form that users copy: SWMTKN-1-<digest>-<secret>.
func (t Token) String() string {
	return tokenPrefix + "-" + tokenVersion + "-" + t.Digest + "-" + t.Secret
}

// ParseToken parses a join token. Errors say which part is invalid but never include the token, because the
// token is a secret and errors end up in logs.
func ParseToken(s string) (Token, error) {
	parts := strings.Split(strings.TrimSpace(s), "-")
	bad := func(why string) (Token, error) {
		return Token{}, fmt.Errorf("invalid join token: %s: %w", why, errdefs.ErrInvalidArgument)
	}
	if parts[0] == "" {
		return Token{}, fmt.Errorf("a valid join token is necessary to join this cluster: none was given; "+
			"run 'shoal swarm join-token worker' on a manager to get the join command: %w", errdefs.ErrInvalidArgument)
	}
	if parts[0] != tokenPrefix {
		return bad("the token must begin with " + tokenPrefix + "-" + tokenVersion)
	}
	if len(parts) != 4 {
		return bad("the token must have four parts joined by dashes; check that the whole token was copied")
	}
	if parts[1] != tokenVersion {
		return bad("this release of shoal does not support the token's version")
	}
	t := Token{Digest: parts[2], Secret: parts[3]}
	if len(t.Digest) != digestLength || !isBase36(t.Digest) {
		return bad("the digest of the cluster's root certificate is malformed; check that the whole token was copied")
	}
	if len(t.Secret) != secretLength || !isBase36(t.Secret) {
		return bad("the token's secret is malformed; check that the whole token was copied")
	}
	return t, nil
}

// Pins reports whether the token's digest matches the given root certificate.
func (t Token) Pins(root *x509.Certificate) bool { return equal(t.Digest, Digest(root)) }

// Matches compares the secret with the cluster's secret for a role, in constant
// time. An empty cluster secret matches nothing.
func (t Token) Matches(secret string) bool {
	return len(secret) == secretLength && equal(t.Secret, secret)
}

const alphabet = "0123456789abcdefghijklmnopqrstuvwxyz"

// randomDigits returns n uniformly random base36 digits. It discards random bytes at or above the largest
// multiple of 36, because taking the remainder of every byte would favor the first four digits.
func randomDigits(n int) string {
	const limit = 256 - 256%len(alphabet)
	out := make([]byte, 0, n)
	var buf [64]byte
	for {
		rand.Read(buf[:]) // crypto/rand never returns an error. It terminates the program instead.
		for _, b := range buf {
			if int(b) >= limit {
				continue
			}
			out = append(out, alphabet[int(b)%len(alphabet)])
			if len(out) == n {
				return string(out)
			}
		}
	}
}

func isBase36(s string) bool {
	for i := range len(s) {
		c := s[i]
		if (c < '0' || c > '9') && (c < 'a' || c > 'z') {
			return false
		}
	}
	return true
}

// equal compares two strings in constant time: the duration depends only on their length.
func equal(a, b string) bool {
	return subtle.ConstantTimeCompare([]byte(a), []byte(b)) == 1
}
