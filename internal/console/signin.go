package console

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/base64"
	"errors"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"go.uber.org/zap"
	"golang.org/x/oauth2"

	grants "github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/internal/idprovider"
)

// returnPath is the path to which identity providers redirect the browser after a login. Administrators
// register it with the provider as the redirect URI.
const returnPath = "/login/back"

// loginScreen is the data for the login page.
type loginScreen struct {
	Base, Version, Release, Host string
	Back                         string // Back is the page to open after the login.
	// Problem explains why the last login attempt failed, or why the previous session is no longer valid.
	Problem   string
	Out       bool // Out is true if the user has just logged out.
	Providers []loginChoice
}

type loginChoice struct {
	Name string
	Link string
}

func (s *site) showLogin(w http.ResponseWriter, r *http.Request, status int, page loginScreen) {
	page.Base, page.Version, page.Release, page.Host = "/", s.version(), s.build.Version, s.Host()
	for _, i := range s.providers.withBrowserLogin(r.Context(), s.Issuers()) {
		page.Providers = append(page.Providers, loginChoice{
			Name: strings.TrimSuffix(strings.TrimPrefix(i.URL, "https://"), "/"),
			Link: "login/with?" + url.Values{"provider": {i.URL}, "back": {page.Back}}.Encode(),
		})
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	w.WriteHeader(status)
	if err := s.executeTemplate(w, "login", page); err != nil {
		s.log.Debug("failed to send the login page", zap.Error(err))
	}
}

func (s *site) loginPage(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	page := loginScreen{Back: ownPath(q.Get("back")), Out: q.Has("out")}
	if q.Has("ended") {
		page.Problem = "Your session has expired."
	}
	s.showLogin(w, r, http.StatusOK, page)
}

// withToken handles a login with a token that the user pasted into the login form.
func (s *site) withToken(w http.ResponseWriter, r *http.Request) {
	r.Body = http.MaxBytesReader(w, r.Body, maxCookies*cookieSize)
	token, back := strings.TrimSpace(r.PostFormValue("token")), ownPath(r.PostFormValue("back"))
	if token == "" {
		s.showLogin(w, r, http.StatusBadRequest, loginScreen{Back: back, Problem: "Paste a token first."})
		return
	}
	s.enter(w, r, token, back)
}

// enter logs the browser in if the API accepts its token, and shows the login page with the error otherwise.
func (s *site) enter(w http.ResponseWriter, r *http.Request, token, back string) {
	if status, why := s.check(r, token); status != http.StatusOK {
		s.showLogin(w, r, status, loginScreen{Back: back, Problem: why})
		return
	}
	keepCredential(w, r, token)
	http.Redirect(w, r, back, http.StatusSeeOther)
}

func (s *site) logOut(w http.ResponseWriter, r *http.Request) {
	keepCredential(w, r, "")
	http.Redirect(w, r, "/login?out", http.StatusSeeOther)
}

// redirectToProvider redirects the browser to the identity provider that the user chose.
func (s *site) redirectToProvider(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	back := ownPath(q.Get("back"))
	if err := s.send(w, r, q.Get("provider"), back, false); err != nil {
		s.showLogin(w, r, http.StatusBadGateway, loginScreen{Back: back, Problem: err.Error()})
	}
}

// renew redirects a browser whose ID token has expired to the identity provider to get a new token. The user
// notices nothing as long as they are still logged in at the provider. renew returns false if the redirect is
// not possible.
func (s *site) renew(w http.ResponseWriter, r *http.Request, token string) bool {
	return s.send(w, r, idprovider.TokenIssuer(token), ownPath(r.URL.RequestURI()), true) == nil
}

func (s *site) send(w http.ResponseWriter, r *http.Request, issuer, back string, silent bool) error {
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	defer s.refused.Add(addressOf(r), cancel).Leave()
	flow, err := s.flow(ctx, issuer)
	if err != nil {
		return err
	}
	key := browserKey(r)
	if key == nil {
		key = newBrowserKey()
	}
	t := ticket{
		Attempt: idprovider.Attempt{Redirect: "https://" + r.Host + returnPath, Nonce: rand.Text(), Verifier: oauth2.GenerateVerifier()},
		Issuer:  issuer, Back: back, Silent: silent, Until: time.Now().Add(attemptTime),
	}
	state, err := t.seal(key)
	if err != nil {
		return err
	}
	setCookie(w, keyCookie, base64.RawURLEncoding.EncodeToString(key), attemptTime)
	http.Redirect(w, r, flow.Address(t.Attempt, state, silent), http.StatusSeeOther)
	return nil
}

// handleProviderCallback completes a login after the identity provider has redirected the browser back.
func (s *site) handleProviderCallback(w http.ResponseWriter, r *http.Request) {
	q := r.URL.Query()
	t, err := openTicket(browserKey(r), q.Get("state"))
	if err != nil {
		s.showLogin(w, r, http.StatusBadRequest, loginScreen{Back: "/", Problem: sentence(err.Error())})
		return
	}
	// The silent renewal failed, so the user must log in interactively at the identity provider.
	if q.Get("error") != "" && t.Silent {
		keepCredential(w, r, "")
		http.Redirect(w, r, "/login?"+url.Values{"ended": {""}, "back": {t.Back}}.Encode(), http.StatusSeeOther)
		return
	}
	token, err := s.redeem(r, t, q)
	if err != nil {
		s.showLogin(w, r, http.StatusUnauthorized, loginScreen{Back: t.Back, Problem: sentence(err.Error())})
		return
	}
	s.enter(w, r, token, t.Back)
}

// redeem exchanges the authorization code from the identity provider for an ID token.
func (s *site) redeem(r *http.Request, t ticket, q url.Values) (string, error) {
	if text := cmp.Or(q.Get("error_description"), q.Get("error")); text != "" {
		return "", errors.New(t.Issuer + " rejected the login: " + text)
	}
	if from := q.Get("iss"); from != "" && from != t.Issuer { // RFC 9207
		return "", errors.New("the login response came from an identity provider other than " + t.Issuer)
	}
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	defer s.refused.Add(addressOf(r), cancel).Leave()
	flow, err := s.flow(ctx, t.Issuer)
	if err != nil {
		return "", err
	}
	return flow.Token(ctx, t.Attempt, q.Get("code"))
}

func (s *site) flow(ctx context.Context, issuer string) (*idprovider.CodeFlow, error) {
	for _, i := range s.Issuers() {
		if i.URL == issuer {
			return s.providers.flow(ctx, i)
		}
	}
	return nil, errors.New("the cluster does not accept logins from the identity provider " + issuer)
}

// sentence formats an error message as a sentence for display on a page. The first word is capitalized unless
// it looks like a name or URL.
func sentence(text string) string {
	first, _, _ := strings.Cut(text, " ")
	if strings.Trim(first, "abcdefghijklmnopqrstuvwxyz") == "" && first != "" {
		text = strings.ToUpper(text[:1]) + text[1:]
	}
	return text + "."
}

// providers caches the endpoints discovered from identity providers.
type providers struct {
	mu    sync.Mutex
	known map[string]*provider
}

type provider struct {
	flow  *idprovider.CodeFlow
	err   error
	until time.Time
}

const (
	providerTime = time.Hour        // This is how long the discovered endpoints of an identity provider are cached.
	failureTime  = 10 * time.Second // This is how long a failure to reach an identity provider is cached.
	// offerTime is how long the login page waits for identity providers to respond.
	offerTime = 2 * time.Second
)

func (p *providers) flow(ctx context.Context, i grants.Issuer) (*idprovider.CodeFlow, error) {
	key := strings.Join(append([]string{i.URL, i.ClientID, i.CA}, i.Scopes...), "\n")
	p.mu.Lock()
	known := p.known[key]
	p.mu.Unlock()
	if known != nil && time.Now().Before(known.until) {
		return known.flow, known.err
	}
	now := &provider{until: time.Now().Add(providerTime)}
	now.flow, now.err = idprovider.Provider{Issuer: i.URL, ClientID: i.ClientID, Scopes: i.Scopes, CA: i.CA}.CodeFlow(ctx)
	if ctx.Err() != nil {
		return nil, context.Cause(ctx)
	}
	if now.err != nil && !errors.Is(now.err, idprovider.ErrNoCodeFlow) {
		now.until = time.Now().Add(failureTime)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.known) > maxAttempts { // Drop the cache entries that have accumulated from earlier provider settings.
		clear(p.known)
	}
	p.known[key] = now
	return now.flow, now.err
}

// withBrowserLogin returns the identity providers that support browser login. A provider that does not respond in
// time is included.
func (p *providers) withBrowserLogin(ctx context.Context, all []grants.Issuer) (out []grants.Issuer) {
	ctx, cancel := context.WithTimeout(ctx, offerTime)
	defer cancel()
	not := make([]bool, len(all))
	var asking sync.WaitGroup
	for n, i := range all {
		asking.Go(func() {
			_, err := p.flow(ctx, i)
			not[n] = errors.Is(err, idprovider.ErrNoCodeFlow)
		})
	}
	asking.Wait()
	for n, i := range all {
		if !not[n] {
			out = append(out, i)
		}
	}
	return out
}
