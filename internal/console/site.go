package console

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"go.uber.org/zap"

	grants "github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/access/appsession"
	"github.com/shoal-cluster/shoal/cluster/lib/build"
	"github.com/shoal-cluster/shoal/cluster/lib/connlimit"
	"github.com/shoal-cluster/shoal/cluster/lib/inprocess"
	"github.com/shoal-cluster/shoal/internal/idprovider"
)

// SiteConfig holds the dependencies for serving the web console on a domain of the cluster.
type SiteConfig struct {
	// API handles requests as if they came from unauthenticated network clients, so only a token grants permissions.
	API http.Handler
	// Host returns the console's domain name, or "" while the console is disabled.
	Host func() string
	// Issuers returns the identity providers that users can log in with.
	Issuers func() []grants.Issuer
	// AppCode returns the code with which the owner of a token gets a session at a route with a login. It fails unless the
	// attempt's host has such a route.
	AppCode func(ctx context.Context, token string, attempt appsession.Attempt) (code string, isPreview bool, _ error)
	Build   build.Info
	Log     *zap.Logger
}

// site serves the web console on a domain of the cluster. It handles logins, and forwards all later requests
// to the API together with the token stored in the browser.
type site struct {
	SiteConfig
	*console
	refused   *connlimit.Limiter // refused limits the number of concurrent login attempts.
	providers providers
}

// NewSite returns the handler for all requests to the console's domain. The proxy that forwards the requests
// must set X-Real-Ip to the browser's IP address.
func NewSite(c SiteConfig) (http.Handler, error) {
	own, err := newConsole(Config{API: c.API, Build: c.Build, Log: c.Log})
	if err != nil {
		return nil, err
	}
	s := &site{SiteConfig: c, console: own, refused: connlimit.New(maxAttempts, maxAttemptsPerAddr), providers: providers{known: map[string]*provider{}}}
	mux := http.NewServeMux()
	mux.HandleFunc("GET /assets/{file}", own.asset)
	mux.HandleFunc("GET /login", s.loginPage)
	mux.HandleFunc("POST /login", s.withToken)
	mux.HandleFunc("GET /login/with", s.redirectToProvider)
	mux.HandleFunc("GET "+returnPath, s.handleProviderCallback)
	mux.HandleFunc("GET "+appsession.ConsolePath, s.logInToApp)
	mux.HandleFunc("POST /logout", s.logOut)
	mux.HandleFunc("/", s.serve)
	return s.onlyHost(secure(http.NewCrossOriginProtection().Handler(mux))), nil
}

// onlyHost rejects requests for other host names, because a forged DNS response could direct a browser to
// this server.
func (s *site) onlyHost(h http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		host := r.Host
		if name, _, err := net.SplitHostPort(host); err == nil {
			host = name
		}
		if want := s.Host(); want == "" || !strings.EqualFold(host, want) {
			secure(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				http.Error(w, "This cluster does not serve its web console on this domain.", http.StatusMisdirectedRequest)
			})).ServeHTTP(w, r)
			return
		}
		w.Header().Set("Strict-Transport-Security", "max-age=2592000")
		h.ServeHTTP(w, r)
	})
}

type servedKey struct{}

// loggedIn reports whether the request comes from a user who logged in through the browser and can therefore log out.
func loggedIn(ctx context.Context) bool { return ctx.Value(servedKey{}) != nil }

// serve serves the console's pages to logged-in users, and asks other users to log in.
func (s *site) serve(w http.ResponseWriter, r *http.Request) {
	if token, isLoggedIn := s.viewerToken(w, r); isLoggedIn {
		s.api.ServeHTTP(w, asViewer(r, token))
	}
}

// viewerToken returns the valid token of a browser. Without one, it responds with the login.
func (s *site) viewerToken(w http.ResponseWriter, r *http.Request) (token string, isLoggedIn bool) {
	token = credential(r)
	if token == "" {
		s.requireLogin(w, r, http.StatusUnauthorized, "")
		return "", false
	}
	if end := idprovider.TokenExpiry(token); !end.IsZero() && time.Now().After(end) {
		if !navigates(r) || !s.renew(w, r, token) {
			s.requireLogin(w, r, http.StatusUnauthorized, "Your session has expired.")
		}
		return "", false
	}
	if status, why := s.check(r, token); status != http.StatusOK {
		s.requireLogin(w, r, status, why)
		return "", false
	}
	return token, true
}

// navigates reports whether the request is a top-level page navigation, which can be redirected to another page.
func navigates(r *http.Request) bool {
	dest := r.Header.Get("Sec-Fetch-Dest")
	return r.Method == http.MethodGet && (dest == "" || dest == "document") && strings.Contains(r.Header.Get("Accept"), "text/html")
}

// asViewer converts a browser's request into an API request that is authenticated with the user's token. It
// removes the cookies and Shoal-* headers, so that the browser cannot claim another identity.
func asViewer(r *http.Request, token string) *http.Request {
	out := r.Clone(context.WithValue(r.Context(), servedKey{}, true))
	out.URL.Path, out.URL.RawPath = Prefix+strings.TrimPrefix(r.URL.Path, "/"), ""
	out.RequestURI = out.URL.RequestURI()
	out.RemoteAddr = addressOf(r).String()
	for name := range out.Header {
		if strings.HasPrefix(name, "Shoal-") || name == "Cookie" {
			delete(out.Header, name)
		}
	}
	out.Header.Set("Authorization", "Bearer "+token)
	out.Header.Set(BaseHeader, "/")
	return out
}

func addressOf(r *http.Request) *net.TCPAddr {
	return &net.TCPAddr{IP: net.ParseIP(r.Header.Get("X-Real-Ip"))}
}

const (
	// maxAttempts and maxAttemptsPerAddr limit concurrent login attempts, in the same way as the API limits
	// its clients. A rejected attempt keeps counting toward the limits for refusedTime, which slows down
	// token guessing.
	maxAttempts        = 256
	maxAttemptsPerAddr = 64
	refusedTime        = time.Second
)

const tooMany = "Too many login attempts from your IP address. Try again in a moment."

// check asks the API whether it accepts a token. It returns the HTTP status and the reason for a rejection.
func (s *site) check(r *http.Request, token string) (status int, why string) {
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel()
	place := s.refused.Add(addressOf(r), cancel)
	defer place.Leave()
	place.Keep(true) // Otherwise a burst would evict its own attempts, which then get their answers without the delay.
	if ctx.Err() != nil {
		return http.StatusTooManyRequests, tooMany
	}
	q := asViewer(r.WithContext(ctx), token)
	// Every version serves this file. The query makes the audit log record a refusal as a login.
	q.Method, q.URL = http.MethodGet, &url.URL{Path: Prefix + "assets/icon.svg", RawQuery: "login"}
	q.Body, q.ContentLength = http.NoBody, 0
	response, err := inprocess.Transport{Handler: s.api}.RoundTrip(q)
	if err != nil {
		return http.StatusTooManyRequests, tooMany
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusOK {
		return http.StatusOK, ""
	}
	var refusal struct{ Message string }
	_ = json.NewDecoder(response.Body).Decode(&refusal) // If the response has no error message, the HTTP status is used instead.
	if response.StatusCode < http.StatusInternalServerError {
		select {
		case <-time.After(refusedTime):
		case <-ctx.Done():
		}
	}
	return response.StatusCode, sentence(cmp.Or(refusal.Message, response.Status))
}

// requireLogin shows the login page instead of the requested page. For event streams and JSON requests, it returns a
// message that a login is required.
func (s *site) requireLogin(w http.ResponseWriter, r *http.Request, status int, why string) {
	switch accept := r.Header.Get("Accept"); {
	case strings.Contains(accept, "text/event-stream"): // The browser then reloads the page, and that request gets the login page.
		w.Header().Set("Content-Type", "text/event-stream")
		fmt.Fprintf(w, "event: end\ndata: %s\n\n", line(why+" Load the page again to log in."))
	case strings.Contains(accept, "application/json"):
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(status)
		// The error is ignored because the browser may have disconnected.
		_ = json.NewEncoder(w).Encode(result{Text: strings.TrimSpace(why + " Nothing was done: load the page again to log in.")})
	default:
		back := "/"
		if r.Method == http.MethodGet {
			back = ownPath(r.URL.RequestURI())
		}
		s.showLogin(w, r, status, loginScreen{Back: back, Problem: why})
	}
}

// ownPath returns only the path and query of a URL, so that a redirect to the result cannot go to another host.
func ownPath(address string) string {
	u, err := url.Parse(address)
	if err != nil {
		return "/"
	}
	path := "/" + strings.TrimLeft(u.EscapedPath(), "/")
	if u.RawQuery != "" {
		path += "?" + u.RawQuery
	}
	return path
}
