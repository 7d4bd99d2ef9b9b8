package router

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/hex"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/access/appsession"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/connlimit"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/lb/route"
)

// This file puts the cluster's login in front of routes: see internal/applogin/DESIGN.md.

const (
	// verifierCookie binds the code of a login to the browser that has begun it.
	verifierCookie = ownCookies + "app-login"
	// attemptTime is how long a user may take to log in at the console.
	attemptTime = 30 * time.Minute
	// maxBack is the length of the longest URL to which a browser returns after its login.
	maxBack = 2000
)

// sessionCookie returns the name of the cookie for a stack, because several stacks may share a host.
func sessionCookie(stack string) string {
	sum := sha256.Sum256([]byte(stack))
	return ownCookies + "app-" + hex.EncodeToString(sum[:4])
}

// loginStep is the middleware of a route with a login.
type loginStep struct {
	*route.Login
	audience appsession.Audience
	cookie   string
}

func requireLogin(l *route.Login) step {
	audience := appsession.Audience{Stack: l.Stack, IsPreview: l.IsPreview}
	return (&loginStep{Login: l, audience: audience, cookie: sessionCookie(l.Stack)}).check
}

func (l *loginStep) check(x *exchange) (answered bool) {
	if l.Exempts(x.r.URL.EscapedPath()) {
		// Some frameworks take the path from these headers.
		for name := range x.r.Header {
			if plain := withDashes(name); plain == "X-Original-Url" || plain == "X-Rewrite-Url" {
				delete(x.r.Header, name)
			}
		}
		return false
	}
	x.isHeldByLogin = true
	console := x.of.consoleDomain()
	switch {
	case console != "" && x.client.secure && x.credentials.token != "":
		return l.checkToken(x)
	case console != "" && x.client.secure:
		return l.checkCookie(x, console)
	case console != "" && x.table.Redirects(x.r):
		x.of.toHTTPS(x, x.r)
	case l.PasswordHash != "":
		return l.checkPassword(x)
	case console == "":
		x.fail(http.StatusServiceUnavailable, `the route has a login, but the cluster has no console domain: run "shoal swarm update --ui DOMAIN".`)
	default:
		x.refuse(http.StatusForbidden, "This URL requires a login, which needs HTTPS.")
	}
	return true
}

func (l *loginStep) checkToken(x *exchange) (answered bool) {
	session, answer, err := x.of.sessions.ofToken(x.r.Context(), x.client, x.credentials.token, l.audience)
	switch {
	case err != nil:
		x.fail(http.StatusServiceUnavailable, "cannot check the token in "+tokenHeader+": "+err.Error()+".")
	case session != nil:
		x.admit(session)
		return false
	case answer.IsForbidden:
		x.refuse(http.StatusForbidden, "The token does not give access to this site: "+answer.Refusal+".")
	default:
		x.Header().Set("WWW-Authenticate", tokenHeader)
		x.refuse(http.StatusUnauthorized, "The header "+tokenHeader+" has no valid token: "+answer.Refusal+".")
	}
	return true
}

func (l *loginStep) checkCookie(x *exchange, console string) (answered bool) {
	session := x.of.sessions.ofCookie(x.credentials.cookie(l.cookie), hostOf(x.r.Host), l.audience)
	switch {
	case session != nil && isFromOtherOrigin(x.r):
		x.refuse(http.StatusForbidden, otherOriginRefusal)
	case session != nil:
		x.admit(session)
		return false
	case isNavigation(x.r):
		x.sendToConsole(console)
	default:
		x.Header().Set("WWW-Authenticate", tokenHeader)
		x.refuse(http.StatusUnauthorized, "This URL requires a login: open it in a browser, or send a token in the header "+tokenHeader+".")
	}
	return true
}

// checkPassword admits the clients that have the password of a preview environment. Over HTTPS, a cookie then takes its
// place, so that the app can use the header Authorization for a login of its own.
func (l *loginStep) checkPassword(x *exchange) (answered bool) {
	matches := func(password string) bool {
		return password != "" && subtle.ConstantTimeCompare([]byte(api.PasswordHash(password)), []byte(l.PasswordHash)) == 1
	}
	_, password, _ := x.r.BasicAuth()
	isTyped, isInCookie := matches(password), matches(x.credentials.cookie(l.cookie))
	if isTyped {
		delete(x.r.Header, "Authorization")
	}
	switch {
	case matches(x.credentials.token):
	case !isTyped && !isInCookie:
		x.Header().Set("WWW-Authenticate", `Basic realm="preview", charset="UTF-8"`)
		x.refuse(http.StatusUnauthorized, "This URL requires a user name and a password.")
		return true
	case isFromOtherOrigin(x.r):
		x.refuse(http.StatusForbidden, otherOriginRefusal)
		return true
	case !isInCookie && x.client.secure:
		x.hooks = append(x.hooks, func(_ int, h http.Header) { setOwnCookie(h, l.cookie, password, 0) })
	}
	x.admitUser(api.PreviewUser)
	return false
}

// admit lets a request through until its session ends.
func (x *exchange) admit(session *appsession.Session) {
	ctx, cancel := context.WithCancel(x.r.Context())
	x.r = x.r.WithContext(ctx)
	x.admission = x.of.sessions.admit(session, cancel)
	x.admitUser(session.User)
}

func (x *exchange) admitUser(name string) {
	x.user = name
	x.r.Header[userHeader] = []string{strings.Map(withoutControls, name)}
	x.isHeldByLogin = false
	x.hooks = slices.Insert(x.hooks, 0, keepFromSharedCaches) // The first hook runs last, so no label can undo it.
}

// keepFromSharedCaches prevents a CDN in front of the cluster from serving a response to clients without a login.
func keepFromSharedCaches(_ int, h http.Header) {
	var kept []string
	for directive := range strings.SplitSeq(strings.Join(h["Cache-Control"], ","), ",") {
		directive = strings.TrimSpace(directive)
		name, _, _ := strings.Cut(strings.ToLower(directive), "=")
		if name != "" && name != "public" && name != "s-maxage" && directive != "private" {
			kept = append(kept, directive)
		}
	}
	h["Cache-Control"] = []string{strings.Join(append(kept, "private"), ", ")}
	// CDNs prefer their own headers, such as CDN-Cache-Control.
	maps.DeleteFunc(h, func(name string, _ []string) bool {
		return name == "Surrogate-Control" || strings.HasSuffix(name, "-Cache-Control")
	})
}

const otherOriginRefusal = "Pages of other sites cannot use your login for this site."

// isFromOtherOrigin reports whether a page of another origin has made the browser send a request, other than by a link.
// SameSite cookies do not stop that, because a preview on a sibling subdomain belongs to the same site.
func isFromOtherOrigin(r *http.Request) bool {
	switch r.Header.Get("Sec-Fetch-Site") {
	case "same-origin", "none":
		return false
	case "": // Browsers do not send the header for WebSockets, and without HTTPS.
		origin := r.Header.Get("Origin")
		_, host, _ := strings.Cut(origin, "://")
		isDowngraded := r.Header.Get("X-Forwarded-Proto") == "https" && !strings.HasPrefix(origin, "https://")
		return origin != "" && (isDowngraded || !strings.EqualFold(host, r.Host))
	}
	return !isNavigation(r)
}

// isNavigation reports whether a browser loads a page into its window, and not into a frame or a script.
func isNavigation(r *http.Request) bool {
	if r.Method != http.MethodGet {
		return false
	}
	mode, dest := r.Header.Get("Sec-Fetch-Mode"), r.Header.Get("Sec-Fetch-Dest")
	if mode == "" {
		return acceptsHTML(r)
	}
	return mode == "navigate" && (dest == "document" || dest == "empty") // A service worker sends "empty".
}

// sendToConsole begins a login. The user enters credentials only on the console's domain.
func (x *exchange) sendToConsole(console string) {
	verifier := x.credentials.cookie(verifierCookie) // Several windows may log in at the same time.
	if verifier == "" {
		verifier = rand.Text()
	}
	attempt := appsession.Attempt{
		Host: hostOf(x.r.Host), Service: x.target.By(), Challenge: appsession.ChallengeOf(verifier), Back: x.r.URL.RequestURI(),
	}
	if len(attempt.Back) > maxBack {
		attempt.Back = "/"
	}
	setOwnCookie(x.Header(), verifierCookie, verifier, int(attemptTime.Seconds()))
	x.Header().Set("Cache-Control", "no-store")
	x.redirect(appsession.Origin(console, x.r.Host)+appsession.ConsolePath+"?"+attempt.Query(), false)
}

// servesLoginPath answers the paths of the login. They belong to no route, so their codes are in no access log.
func (s *handler) servesLoginPath(w http.ResponseWriter, r *http.Request, c *client, sent credentials) bool {
	if r.URL.Path != appsession.ReturnPath && r.URL.Path != appsession.LogoutPath {
		return false
	}
	connlimit.IgnoreBody(w, r)
	w.Header().Set("Cache-Control", "no-store")
	w.Header().Set("Referrer-Policy", "no-referrer")
	switch {
	case !c.secure:
		notice{status: http.StatusForbidden, message: "The login needs HTTPS."}.write(w, r)
	case r.URL.Path == appsession.LogoutPath && isFromOtherOrigin(r):
		notice{status: http.StatusForbidden, message: otherOriginRefusal}.write(w, r)
	case r.URL.Path == appsession.LogoutPath:
		for _, cookie := range sent.cookies {
			name, _, _ := strings.Cut(cookie, "=")
			setOwnCookie(w.Header(), name, "", -1)
		}
		const message = "You have logged out of this site. While you are logged in to the console, your next visit logs you in again."
		notice{status: http.StatusOK, title: "Logged out", message: message}.write(w, r)
	default:
		s.finishLogin(w, r, c, sent)
	}
	return true
}

// finishLogin exchanges the code from the console for a session. It also sends a code for which the browser has no
// verifier, so that the manager discards it.
func (s *handler) finishLogin(w http.ResponseWriter, r *http.Request, c *client, sent credentials) {
	q := appsession.Request{Host: hostOf(r.Host), Code: secret.New(r.URL.Query().Get("code")), Verifier: secret.New(sent.cookie(verifierCookie))}
	session, answer, err := s.sessions.obtain(r.Context(), c, q)
	switch {
	case err != nil:
		notice{status: http.StatusServiceUnavailable, message: "The login is not available right now. Open the site again in a moment."}.write(w, r)
	case session == nil:
		const message = "This login has expired, was used already, or was started in another browser. Allow cookies, and open the site again."
		notice{status: http.StatusForbidden, title: "Login failed", message: message}.write(w, r)
	default:
		setOwnCookie(w.Header(), sessionCookie(session.Stack), answer.Session.Reveal(), int(time.Until(session.Expires).Seconds())+1)
		// The path follows the origin and a slash, so it cannot name another host.
		w.Header().Set("Location", appsession.Origin(q.Host, r.Host)+"/"+strings.TrimLeft(answer.Back, "/"))
		w.WriteHeader(http.StatusSeeOther)
	}
}
