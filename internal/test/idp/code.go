package idp

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"net/http"
	"net/url"
)

// This file implements the authorization code flow for browsers. Every browser is treated as the test user
// and as already logged in, unless LoggedOut was called.

// question holds the parameters of a browser's OpenID Connect authorization request.
type question struct{ redirect, challenge, nonce string }

// LoggedOut simulates a logged-out user: the provider then rejects authorization requests that do not allow
// prompting the user.
func (s *Server) LoggedOut() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.out = true
}

func (s *Server) auth(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	to, err := url.Parse(q.Get("redirect_uri"))
	if err != nil || q.Get("client_id") != ClientID || q.Get("response_type") != "code" || q.Get("code_challenge_method") != "S256" {
		http.Error(w, "invalid request", http.StatusBadRequest)
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	back := url.Values{"state": {q.Get("state")}, "iss": {s.URL}}
	if s.out && q.Get("prompt") == "none" {
		back.Set("error", "login_required")
	} else {
		code := rand.Text()
		s.codes[code] = question{q.Get("redirect_uri"), q.Get("code_challenge"), q.Get("nonce")}
		back.Set("code", code)
	}
	to.RawQuery = back.Encode()
	http.Redirect(w, r, to.String(), http.StatusFound)
}

// redeem checks an authorization code against the redirect URI and PKCE verifier of a token request, and
// returns the nonce for the ID token. Each code can be used only once.
func (s *Server) redeem(r *http.Request) (nonce string, ok bool) {
	q, known := s.codes[r.FormValue("code")]
	delete(s.codes, r.FormValue("code"))
	sum := sha256.Sum256([]byte(r.FormValue("code_verifier")))
	return q.nonce, known && q.redirect == r.FormValue("redirect_uri") && q.challenge == base64.RawURLEncoding.EncodeToString(sum[:])
}
