package router

import (
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/lb/route"
)

// The middlewares in this file change the request path. Like routing rules, they match against the unescaped
// path, but they preserve the escaping in the rest of the path.

const replacedPath = "X-Replaced-Path"

func stripPrefix(prefixes []string) step {
	return func(x *exchange) bool {
		for _, prefix := range prefixes {
			if strings.HasPrefix(x.r.URL.Path, prefix) {
				strip(x.r, prefix)
				break
			}
		}
		return false
	}
}

// stripRegex returns a middleware that removes a path prefix. It uses the first regular expression that
// matches a non-empty prefix of the path.
func stripRegex(expressions []string) step {
	var all []*regexp.Regexp
	for _, e := range expressions {
		if re, err := regexp.Compile(e); err == nil { // route.Compile reports invalid regular expressions.
			all = append(all, re)
		}
	}
	return func(x *exchange) bool {
		for _, re := range all {
			if at := re.FindStringIndex(x.r.URL.Path); at != nil && at[0] == 0 && at[1] > 0 {
				strip(x.r, x.r.URL.Path[:at[1]])
				break
			}
		}
		return false
	}
}

// strip removes a prefix from the request path and passes the prefix to the task in the X-Forwarded-Prefix header.
func strip(r *http.Request, prefix string) {
	rest := r.URL.EscapedPath()
	for range len(prefix) {
		if rest[0] == '%' {
			rest = rest[2:]
		}
		rest = rest[1:]
	}
	setPath(r, oneSlash(rest))
	r.Header["X-Forwarded-Prefix"] = append(slices.Clip(r.Header["X-Forwarded-Prefix"]), prefix)
}

func addPrefix(prefix string) step {
	prefix = (&url.URL{Path: prefix}).EscapedPath()
	return func(x *exchange) bool {
		setPath(x.r, prefix+x.r.URL.EscapedPath())
		return false
	}
}

func rewritePath(to route.RewritePath) step {
	re, err := regexp.Compile(to.Regex)
	if err != nil { // route.Compile reports the invalid regular expression.
		return func(*exchange) bool { return false }
	}
	// rewrite returns the new path, escaped.
	rewrite := func(u *url.URL) (next string, ok bool) {
		replace := func(p string) string { return "/" + strings.TrimPrefix(re.ReplaceAllString(p, to.Replacement), "/") }
		if escaped := u.EscapedPath(); re.MatchString(escaped) {
			next = replace(escaped)
			if _, err := url.PathUnescape(next); err == nil {
				return next, true
			}
		}
		if !re.MatchString(u.Path) {
			return "", false
		}
		return (&url.URL{Path: replace(u.Path)}).EscapedPath(), true
	}
	return func(x *exchange) bool {
		next, ok := rewrite(x.r.URL)
		if !ok {
			return false
		}
		if !x.rewritten {
			delete(x.r.Header, replacedPath) // Discard any value of this header that the client sent.
		}
		x.rewritten = true
		x.r.Header.Add(replacedPath, x.r.URL.EscapedPath())
		setPath(x.r, next)
		return false
	}
}

func refuseEscapes(list []string) step {
	return func(x *exchange) bool {
		path := strings.ToUpper(x.r.URL.EscapedPath())
		for _, escape := range list {
			if strings.Contains(path, escape) {
				x.refuse(http.StatusBadRequest, "The path contains "+escape+", which this route does not allow.")
				return true
			}
		}
		return false
	}
}
