// Package idp is a small OpenID Connect provider for tests. A login with the device flow succeeds
// automatically the first time that the client polls for the token.
package idp

import (
	"crypto"
	"crypto/rand"
	"crypto/rsa"
	"crypto/sha256"
	"crypto/tls"
	"encoding/base64"
	"encoding/json"
	"encoding/pem"
	"maps"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"testing"
	"time"
)

// ClientID is the OAuth client ID of the test provider's only client.
const ClientID = "shoal"

// Server is a running OpenID Connect provider for tests. Its issuer is the server's URL.
type Server struct {
	*httptest.Server
	CA string // The CA certificate of the server, in PEM format.

	mu     sync.Mutex
	key    *rsa.PrivateKey
	keyID  string
	away   bool
	asked  int // The number of requests for the provider's signing keys.
	claims map[string]any
	life   time.Duration
	again  string // The currently valid refresh token.
	codes  map[string]question
	out    bool // The user is logged out. See LoggedOut.
}

// Start starts an OpenID Connect provider that runs until the test ends.
func Start(t testing.TB) *Server { return StartOn(t, nil) }

// StartOn starts an OpenID Connect provider on the given listener, with a TLS certificate for the listener's
// address. If the listener is nil, the provider listens on localhost.
func StartOn(t testing.TB, l net.Listener, certs ...tls.Certificate) *Server {
	s := &Server{claims: map[string]any{"sub": "42", "email": "ann@example.com"}, life: time.Hour, codes: map[string]question{}}
	s.Rotate(t)
	mux := http.NewServeMux()
	mux.HandleFunc("GET /.well-known/openid-configuration", s.discovery)
	mux.HandleFunc("GET /keys", s.keys)
	mux.HandleFunc("GET /auth", s.auth)
	mux.HandleFunc("POST /device", s.device)
	mux.HandleFunc("POST /token", s.token)
	s.Server = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.mu.Lock()
		away := s.away
		s.mu.Unlock()
		if away {
			http.Error(w, "maintenance", http.StatusServiceUnavailable)
			return
		}
		mux.ServeHTTP(w, r)
	}))
	if l != nil {
		_ = s.Listener.Close()
		s.Listener, s.TLS = l, &tls.Config{Certificates: certs}
	}
	s.StartTLS()
	t.Cleanup(s.Close)
	s.CA = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: s.Certificate().Raw}))
	return s
}

// Rotate replaces the key with which the provider signs tokens.
func (s *Server) Rotate(t testing.TB) {
	key, err := rsa.GenerateKey(rand.Reader, 2048)
	if err != nil {
		t.Fatal(err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.key, s.keyID = key, rand.Text()
}

// SetAway turns a simulated outage of the provider on or off.
func (s *Server) SetAway(away bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.away = away
}

// Asked returns how many times the provider's signing keys have been requested.
func (s *Server) Asked() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.asked
}

// Person sets the claims and the token lifetime for all future logins.
func (s *Server) Person(life time.Duration, claims map[string]any) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.life, s.claims = life, claims
}

// Token returns an ID token for the test user, with the given claims overridden.
func (s *Server) Token(t testing.TB, changed map[string]any) string {
	s.mu.Lock()
	defer s.mu.Unlock()
	text, err := s.sign(changed)
	if err != nil {
		t.Fatal(err)
	}
	return text
}

func (s *Server) sign(changed map[string]any) (string, error) {
	claims := map[string]any{"iss": s.URL, "aud": ClientID, "exp": time.Now().Add(s.life).Unix(), "iat": time.Now().Unix()}
	maps.Copy(claims, s.claims)
	maps.Copy(claims, changed)
	maps.DeleteFunc(claims, func(_ string, value any) bool { return value == nil })
	return Sign(map[string]any{"alg": "RS256", "kid": s.keyID}, claims, func(text string) ([]byte, error) {
		sum := sha256.Sum256([]byte(text))
		return rsa.SignPKCS1v15(rand.Reader, s.key, crypto.SHA256, sum[:])
	})
}

// Sign returns a JSON Web Token.
func Sign(header, claims map[string]any, sign func(text string) ([]byte, error)) (string, error) {
	text := ""
	for _, part := range []any{header, claims} {
		raw, err := json.Marshal(part)
		if err != nil {
			return "", err
		}
		if text != "" {
			text += "."
		}
		text += base64.RawURLEncoding.EncodeToString(raw)
	}
	signature, err := sign(text)
	return text + "." + base64.RawURLEncoding.EncodeToString(signature), err
}

func answer(w http.ResponseWriter, status int, body any) {
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(body) // Ignore the error, which only means that the client has disconnected.
}

func (s *Server) discovery(w http.ResponseWriter, _ *http.Request) {
	answer(w, http.StatusOK, map[string]any{
		"issuer": s.URL, "jwks_uri": s.URL + "/keys", "token_endpoint": s.URL + "/token", "device_authorization_endpoint": s.URL + "/device",
		"authorization_endpoint": s.URL + "/auth", "id_token_signing_alg_values_supported": []string{"RS256"}, "scopes_supported": []string{"openid", "email", "groups", "offline_access"},
	})
}

func (s *Server) keys(w http.ResponseWriter, _ *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.asked++
	answer(w, http.StatusOK, map[string]any{"keys": []any{map[string]string{
		"kty": "RSA", "use": "sig", "alg": "RS256", "kid": s.keyID, "n": base64.RawURLEncoding.EncodeToString(s.key.N.Bytes()),
		"e": base64.RawURLEncoding.EncodeToString(big.NewInt(int64(s.key.E)).Bytes()),
	}}})
}

func (s *Server) device(w http.ResponseWriter, r *http.Request) {
	if r.FormValue("client_id") != ClientID {
		answer(w, http.StatusUnauthorized, map[string]string{"error": "invalid_client"})
		return
	}
	answer(w, http.StatusOK, map[string]any{
		"device_code": "device", "user_code": "ABCD-EFGH", "verification_uri": s.URL + "/activate", "expires_in": 60, "interval": 1,
	})
}

func (s *Server) token(w http.ResponseWriter, r *http.Request) {
	s.mu.Lock()
	defer s.mu.Unlock()
	nonce, ok := s.redeem(r)
	if !ok && r.FormValue("device_code") != "device" && (s.again == "" || r.FormValue("refresh_token") != s.again) {
		answer(w, http.StatusBadRequest, map[string]string{"error": "invalid_grant"})
		return
	}
	var changed map[string]any
	if nonce != "" {
		changed = map[string]any{"nonce": nonce}
	}
	id, err := s.sign(changed)
	if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
		return
	}
	s.again = rand.Text() // Each refresh token can be used only once.
	answer(w, http.StatusOK, map[string]any{"access_token": "a", "token_type": "Bearer", "expires_in": 3600, "id_token": id, "refresh_token": s.again})
}
