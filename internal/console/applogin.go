package console

import (
	"net/http"
	"net/url"

	"github.com/containerd/errdefs"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/access/appsession"
)

// maxAppLoginQuery limits what a manager keeps for each code.
const maxAppLoginQuery = 8 << 10

// appLoginScreen is the data for the page that leads a browser back to an app.
type appLoginScreen struct {
	Version, Host, Link string
}

// logInToApp sends a user who is logged in back to a route with a login, with a code for a session there.
func (s *site) logInToApp(w http.ResponseWriter, r *http.Request) {
	if len(r.URL.RawQuery) > maxAppLoginQuery {
		http.Error(w, "The URL of this login is too long.", http.StatusRequestURITooLong)
		return
	}
	token, isLoggedIn := s.viewerToken(w, r)
	if !isLoggedIn {
		return
	}
	attempt := appsession.ParseAttempt(r.URL.Query())
	attempt.Back = ownPath(attempt.Back)
	code, isPreview, err := s.AppCode(r.Context(), token, attempt)
	switch {
	case errdefs.IsNotFound(err):
		http.Error(w, sentence(err.Error()), http.StatusNotFound)
		return
	case errdefs.IsPermissionDenied(err):
		s.requireLogin(w, r, http.StatusForbidden, "You do not have access to "+attempt.Host+": "+err.Error()+".")
		return
	case err != nil:
		s.requireLogin(w, r, http.StatusServiceUnavailable, sentence(err.Error()))
		return
	}
	page := appLoginScreen{Version: s.version(), Host: attempt.Host}
	page.Link = appsession.Origin(attempt.Host, r.Host) + appsession.ReturnPath + "?" + url.Values{"code": {code}}.Encode()
	// Whoever can push a branch chooses the domain of its preview, so the user must see that domain, and click.
	if !isPreview {
		// Browsers would refuse a redirect, because it follows the login form, which may only lead to the console.
		w.Header().Set("Refresh", "0; url="+page.Link)
	}
	w.Header().Set("Content-Type", "text/html; charset=utf-8")
	if err := s.executeTemplate(w, "app login", page); err != nil {
		s.log.Debug("failed to send the page that leads to an app", zap.Error(err))
	}
}
