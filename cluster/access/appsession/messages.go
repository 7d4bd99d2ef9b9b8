package appsession

import (
	"crypto/sha256"
	"encoding/base64"
	"net"
	"net/url"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

const (
	// ConsolePath is the page of the console to which a route sends a browser without a session.
	ConsolePath = "/login/app"
	// ReturnPath is where the browser brings its code. The reverse proxy answers it on every host, so no app gets the code.
	ReturnPath = "/.well-known/shoal/login"
	// LogoutPath removes the sessions of a host from the browser.
	LogoutPath = "/.well-known/shoal/logout"
)

// Attempt is a login that a browser has begun at a route. It travels in a URL, so anyone can choose its values.
type Attempt struct {
	Host    string
	Service string // the ID of the service whose labels define the route
	// Challenge is the ChallengeOf a random value in a cookie of the browser.
	Challenge string
	Back      string // the path and query that the browser has asked for
}

// Query returns the attempt as the query of a URL.
func (a Attempt) Query() string {
	return url.Values{"host": {a.Host}, "service": {a.Service}, "challenge": {a.Challenge}, "back": {a.Back}}.Encode()
}

// ParseAttempt reads the result of Attempt.Query.
func ParseAttempt(q url.Values) Attempt {
	return Attempt{Host: q.Get("host"), Service: q.Get("service"), Challenge: q.Get("challenge"), Back: q.Get("back")}
}

// ChallengeOf returns a value that does not reveal the verifier, and that only the verifier matches, as in PKCE.
func ChallengeOf(verifier string) string {
	sum := sha256.Sum256([]byte(verifier))
	return base64.RawURLEncoding.EncodeToString(sum[:])
}

// Origin returns the HTTPS origin of a host, with the port of a request's Host header. The console and the routes share
// one port, which is not 443 behind some NATs.
func Origin(host, requestHost string) string {
	_, port, err := net.SplitHostPort(requestHost)
	if err != nil || port == "" || strings.Trim(port, "0123456789") != "" {
		return "https://" + host
	}
	return "https://" + host + ":" + port
}

// Request asks a manager for a session, in exchange for a code and its verifier, or for a token.
type Request struct {
	Host string

	Code     secret.Value `json:",omitzero"`
	Verifier secret.Value `json:",omitzero"`

	Token    secret.Value `json:",omitzero"`
	Audience Audience     `json:",omitzero"`
}

// Answer has a signed session, or the reason why the manager refuses one.
type Answer struct {
	Session secret.Value `json:",omitzero"`
	Back    string       `json:",omitempty"`

	Refusal string `json:",omitempty"`
	// IsForbidden is set if the refused token is valid, but does not belong to the audience.
	IsForbidden bool `json:",omitempty"`
}
