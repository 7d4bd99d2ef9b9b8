package router

import (
	"io"
	"maps"
	"net/http"
	"strings"
)

// This file keeps the credentials for the cluster's login away from apps, on every route.

const (
	userHeader  = "Shoal-User"
	tokenHeader = "Shoal-Token"
	// ownCookies begins the names of all cookies of the login and of the console. Browsers accept a cookie with the prefix
	// __Host- only from the host itself, so a sibling subdomain cannot plant one.
	ownCookies = "__Host-shoal-"
)

// credentials is what takeCredentials has removed from a request.
type credentials struct {
	token   string
	cookies []string // in the form NAME=VALUE
}

// takeCredentials must run before the route is chosen. Otherwise an app could read a token piece by piece, with routing
// rules that match on headers.
func takeCredentials(r *http.Request) (c credentials) {
	if values, ok := r.Header[tokenHeader]; ok {
		c.token = strings.TrimSpace(first(values))
		delete(r.Header, tokenHeader)
	}
	if lines := r.Header["Cookie"]; anyContains(lines, ownCookies) {
		c.cookies = takeOwnCookies(r.Header, lines)
	}
	if r.Trailer != nil {
		removeLoginHeaders(r.Trailer)
		r.Body = filteredTrailer{r.Body, r.Trailer}
	}
	return c
}

func takeOwnCookies(h http.Header, lines []string) (own []string) {
	var others []string
	for _, line := range lines {
		for cookie := range strings.SplitSeq(line, ";") {
			// Browsers do not see the prefix after other kinds of space, so a sibling subdomain could set such a cookie.
			switch cookie = strings.Trim(cookie, " \t"); {
			case strings.HasPrefix(cookie, ownCookies):
				own = append(own, cookie)
			case cookie != "":
				others = append(others, cookie)
			}
		}
	}
	delete(h, "Cookie")
	if len(others) > 0 {
		h["Cookie"] = []string{strings.Join(others, "; ")}
	}
	return own
}

// addTo gives the credentials back to a request that another proxy process will check.
func (c credentials) addTo(h http.Header) {
	if c.token != "" {
		h.Set(tokenHeader, c.token)
	}
	if len(c.cookies) > 0 {
		h.Add("Cookie", strings.Join(c.cookies, "; "))
	}
}

// cookie returns the value of one of the proxy's own cookies, or "".
func (c credentials) cookie(name string) string {
	for _, cookie := range c.cookies {
		if has, value, _ := strings.Cut(cookie, "="); has == name {
			return value
		}
	}
	return ""
}

// isLoginHeader reports whether an app may read a header as userHeader or tokenHeader. CGI and its successors ignore case,
// and replace the dash and other punctuation with an underscore.
func isLoginHeader(name string) bool {
	const dash = len("Shoal")
	if len(name) != len(userHeader) && len(name) != len(tokenHeader) || !strings.EqualFold(name[:dash], "Shoal") {
		return false
	}
	c, rest := name[dash], name[dash+1:]
	isAlphanumeric := '0' <= c && c <= '9' || 'a' <= c|0x20 && c|0x20 <= 'z'
	return !isAlphanumeric && (strings.EqualFold(rest, "User") || strings.EqualFold(rest, "Token"))
}

func removeLoginHeaders(h http.Header) {
	maps.DeleteFunc(h, func(name string, _ []string) bool { return isLoginHeader(name) })
}

// filteredTrailer is a request body whose trailer gets no login headers, because some servers add trailers to the headers.
type filteredTrailer struct {
	io.ReadCloser
	trailer http.Header
}

// Read implements io.Reader. net/http fills in the trailer when the body ends.
func (f filteredTrailer) Read(p []byte) (int, error) {
	n, err := f.ReadCloser.Read(p)
	if err != nil {
		removeLoginHeaders(f.trailer)
	}
	return n, err
}

// setOwnCookie sets a cookie that only this host gets, only over HTTPS, and that scripts cannot read. A negative maxAge
// removes it. With SameSite=Strict, a link from another site would never find the session.
func setOwnCookie(h http.Header, name, value string, maxAge int) {
	c := http.Cookie{Name: name, Value: value, Path: "/", MaxAge: maxAge, Secure: true, HttpOnly: true, SameSite: http.SameSiteLaxMode}
	h.Add("Set-Cookie", c.String())
}
