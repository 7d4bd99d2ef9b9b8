// Package appsession defines the sessions of routes that have the cluster's login. Managers sign a session, and each node
// checks it with the public key and the stamps in its state. The package has no side effects. Its design is described in
// internal/applogin/DESIGN.md.
package appsession

import (
	"crypto/ed25519"
	"encoding/base64"
	"encoding/json"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Lifetime is the longest time for which a session is valid.
const Lifetime = 12 * time.Hour

// Audience says whom a route admits.
type Audience struct {
	Stack string // "" for a service that belongs to no stack
	// IsPreview admits whoever may read the stack, instead of whoever may deploy it.
	IsPreview bool `json:",omitempty"`
}

// Session says that a user belongs to an audience. It is valid only at one host.
type Session struct {
	Audience
	Host    string
	User    string
	Stamp   string // Stamp is one of api.AppLogins.Stamps.
	Expires time.Time
}

// signedPrefix keeps a signature from being valid for anything but a session.
const signedPrefix = "shoal app session "

// Sign returns the session as a text that is valid in a cookie.
func (s Session) Sign(key ed25519.PrivateKey) (string, error) {
	raw, err := json.Marshal(s)
	if err != nil {
		return "", err
	}
	payload := base64.RawURLEncoding.EncodeToString(raw)
	signature := ed25519.Sign(key, []byte(signedPrefix+payload))
	return payload + "." + base64.RawURLEncoding.EncodeToString(signature), nil
}

// Verify returns the session in a text from Sign, or nil if the managers have not signed it. The session may have ended.
func Verify(logins api.AppLogins, text string) *Session {
	payload, encoded, _ := strings.Cut(text, ".")
	signature, err := base64.RawURLEncoding.Strict().DecodeString(encoded)
	if err != nil || len(logins.Key) != ed25519.PublicKeySize || !ed25519.Verify(logins.Key, []byte(signedPrefix+payload), signature) {
		return nil
	}
	var s Session
	raw, err := base64.RawURLEncoding.DecodeString(payload)
	if err != nil || json.Unmarshal(raw, &s) != nil {
		return nil
	}
	return &s
}

// IsCurrent reports whether the session has not expired, and whether its user still has the same permissions.
func (s *Session) IsCurrent(logins api.AppLogins, now time.Time) bool {
	_, isListed := slices.BinarySearch(logins.Stamps, s.Stamp)
	return isListed && now.Before(s.Expires)
}
