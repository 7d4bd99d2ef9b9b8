package console

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/internal/idprovider"
)

// The browser stores its own credential, either a cluster token or an OpenID Connect ID token, in cookies.
// Managers store no session state, so any manager can serve the next request. JavaScript cannot read the
// cookies. Other sites cannot make the browser send the cookies, except through links to pages, and loading a
// page changes nothing.

const (
	// A number is appended to this prefix. The token is split across several cookies because browsers limit
	// the size of each cookie.
	sessionCookie = "__Host-shoal-"
	keyCookie     = "__Host-shoal-login"
	cookieSize    = 3800
	maxCookies    = 9 // This number of cookies is enough for the largest ID token that the API accepts.
	// sessionTime is how long a browser keeps its credential, unless the credential expires earlier.
	sessionTime = 30 * 24 * time.Hour
	// attemptTime is how long a user may take to log in at an identity provider.
	attemptTime = 15 * time.Minute
)

// credential returns the token stored in the browser's session cookies, or "" if there is no token.
func credential(r *http.Request) string {
	var text strings.Builder
	for i := range maxCookies {
		c, err := r.Cookie(fmt.Sprint(sessionCookie, i))
		if err != nil {
			break
		}
		text.WriteString(c.Value)
	}
	return text.String()
}

// keepCredential stores a token in the browser's session cookies, so that the browser sends it with all later
// requests. An empty token deletes the cookies.
func keepCredential(w http.ResponseWriter, r *http.Request, token string) {
	for i := range maxCookies {
		name := fmt.Sprint(sessionCookie, i)
		part := token[:min(len(token), cookieSize)]
		token = token[len(part):]
		if part != "" {
			setCookie(w, name, part, sessionTime)
		} else if _, err := r.Cookie(name); err == nil {
			setCookie(w, name, "", -1)
		}
	}
}

// setCookie sets a cookie that is sent only to this host and only over HTTPS. The cookie uses SameSite=Lax
// because it must also be sent when the identity provider redirects the browser back.
func setCookie(w http.ResponseWriter, name, value string, lasts time.Duration) {
	http.SetCookie(w, &http.Cookie{
		Name: name, Value: value, Path: "/", MaxAge: int(max(lasts.Seconds(), -1)), Secure: true, HttpOnly: true, SameSite: http.SameSiteLaxMode,
	})
}

// ticket holds the login data that is needed when a browser returns from an identity provider. The ticket is
// passed as the OAuth state parameter, encrypted with a key that only this browser has. As a result, several
// windows can log in at the same time, and an attacker cannot make another user's browser complete the
// attacker's login.
type ticket struct {
	idprovider.Attempt
	Issuer string
	Back   string // Back is the page that the user originally requested.
	Silent bool
	Until  time.Time
}

// browserKey returns the key, stored in a cookie, that encrypts the browser's login tickets. It returns nil
// if the browser has no key.
func browserKey(r *http.Request) []byte {
	c, err := r.Cookie(keyCookie)
	if err != nil {
		return nil
	}
	key, err := base64.RawURLEncoding.DecodeString(c.Value)
	if err != nil || len(key) != 32 {
		return nil
	}
	return key
}

func newBrowserKey() []byte {
	key := make([]byte, 32)
	_, _ = rand.Read(key) // rand.Read never fails.
	return key
}

func (t ticket) seal(key []byte) (string, error) {
	text, err := json.Marshal(t)
	if err != nil {
		return "", err
	}
	box, err := newBox(key)
	if err != nil {
		return "", err
	}
	return base64.RawURLEncoding.EncodeToString(box.Seal(nil, nil, text, nil)), nil
}

var errTicket = errors.New("this login was started in a different browser or has expired: log in again")

func openTicket(key []byte, state string) (t ticket, err error) {
	box, err := newBox(key)
	if err != nil {
		return t, errTicket
	}
	sealed, err := base64.RawURLEncoding.DecodeString(state)
	if err != nil {
		return t, errTicket
	}
	text, err := box.Open(nil, nil, sealed, nil)
	if err != nil || json.Unmarshal(text, &t) != nil || time.Now().After(t.Until) {
		return ticket{}, errTicket
	}
	return t, nil
}

func newBox(key []byte) (cipher.AEAD, error) {
	block, err := aes.NewCipher(key)
	if err != nil {
		return nil, err
	}
	return cipher.NewGCMWithRandomNonce(block)
}
