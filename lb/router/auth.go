package router

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha1"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"net/http"
	"strconv"
	"strings"
	"sync"

	"github.com/GehirnInc/crypt/apr1_crypt"
	"golang.org/x/crypto/bcrypt"

	"github.com/shoal-cluster/shoal/lb/route"
)

// basicAuth returns a middleware that requires HTTP basic authentication as one of the route's users.
func basicAuth(a route.BasicAuth) step {
	realm := a.Realm
	if realm == "" {
		realm = "shoal"
	}
	ask := "Basic realm=" + strconv.Quote(realm) + `, charset="UTF-8"`
	known := newPasswords()
	// Unknown users are checked against another user's hash, so that the response time does not reveal which
	// users exist.
	var other string
	for _, hash := range a.Users {
		other = hash
	}
	return func(x *exchange) bool {
		user, password, ok := x.r.BasicAuth()
		hash, exists := a.Users[user]
		if !exists {
			hash = other
		}
		if !ok || !known.match(hash, password) || !exists {
			x.Header().Set("WWW-Authenticate", ask)
			x.refuse(http.StatusUnauthorized, "This URL requires a user name and a password.")
			return true
		}
		x.user = user
		if a.HeaderField != "" {
			for name := range x.r.Header {
				if strings.EqualFold(withDashes(name), withDashes(a.HeaderField)) {
					delete(x.r.Header, name)
				}
			}
			x.r.Header.Set(a.HeaderField, user)
		}
		if a.Remove {
			delete(x.r.Header, "Authorization")
		}
		return false
	}
}

// maxPasswords limits the number of verified passwords that are cached for a route.
const maxPasswords = 1024

// passwords caches which passwords were correct, because one bcrypt check takes as long as hundreds of
// requests. It stores only HMAC digests, made with a random key that never leaves this process.
type passwords struct {
	key [32]byte
	// busy limits concurrent hash computations, so that wrong passwords cannot use up all CPUs.
	busy chan struct{}

	mu    sync.Mutex
	right map[[32]byte]bool
}

func newPasswords() *passwords {
	p := &passwords{right: map[[32]byte]bool{}, busy: make(chan struct{}, 1)}
	_, _ = rand.Read(p.key[:]) // rand.Read never fails.
	return p
}

func (p *passwords) match(hash, password string) bool {
	mac := hmac.New(sha256.New, p.key[:])
	mac.Write([]byte(strconv.Itoa(len(hash)) + hash + password))
	id := [32]byte(mac.Sum(nil))
	p.mu.Lock()
	known := p.right[id]
	p.mu.Unlock()
	if known {
		return true
	}
	p.busy <- struct{}{}
	ok := verify(hash, password)
	<-p.busy
	if ok {
		p.mu.Lock()
		if len(p.right) >= maxPasswords {
			clear(p.right)
		}
		p.right[id] = true
		p.mu.Unlock()
	}
	return ok
}

// verify compares a password with an htpasswd hash in constant time.
func verify(hash, password string) bool {
	switch {
	case strings.HasPrefix(hash, "$2"):
		return bcrypt.CompareHashAndPassword([]byte(hash), []byte(password)) == nil
	case strings.HasPrefix(hash, "$apr1$"):
		return apr1_crypt.New().Verify(hash, []byte(password)) == nil
	case strings.HasPrefix(hash, "{SHA}"):
		sum := sha1.Sum([]byte(password))
		return subtle.ConstantTimeCompare([]byte(hash[5:]), []byte(base64.StdEncoding.EncodeToString(sum[:]))) == 1
	}
	return false
}
