package route

import (
	"slices"
	"strings"

	"golang.org/x/net/http/httpguts"
)

func readAddPrefix(r *reader) []Middleware {
	prefix := r.text("prefix")
	if !strings.HasPrefix(prefix, "/") {
		r.fail("prefix", "%q does not begin with a slash: use a path prefix such as /api", prefix)
	}
	return []Middleware{{AddPrefix: prefix}}
}

func readStripPrefix(r *reader) []Middleware {
	prefixes := r.list("prefixes")
	r.skip("forceslash")
	if len(prefixes) == 0 {
		r.fail("prefixes", "the list of path prefixes is empty: use a prefix such as /api")
	}
	// The stripped prefix is sent to tasks in a header, so drop prefixes that are not valid header values.
	// The other prefixes and the rest of the service still work without them.
	prefixes = slices.DeleteFunc(prefixes, func(p string) bool {
		bad := !httpguts.ValidHeaderFieldValue(p)
		if bad {
			r.note("prefixes", "the prefix %q is ignored because it contains a line break or another control character: separate paths with commas", p)
		}
		return bad
	})
	for i, p := range prefixes {
		if !strings.HasPrefix(p, "/") {
			prefixes[i] = "/" + p
		}
	}
	return []Middleware{{StripPrefix: prefixes}}
}

func readStripRegex(r *reader) []Middleware {
	all := r.list("regex")
	for i, re := range all {
		all[i] = "^(?:" + re + ")"
		if _, err := readRegexp(all[i]); err != nil {
			r.fail("regex", "%v", err)
		}
	}
	if all == nil {
		r.fail("regex", "the list of path patterns is empty: use a pattern such as /api/[a-z]+")
	}
	return []Middleware{{StripRegex: all}}
}

func readReplacePath(r *reader) []Middleware {
	path, err := readPath(r.text("path"))
	if err != nil {
		r.fail("path", "%v", err)
	}
	return []Middleware{{RewritePath: &RewritePath{Regex: "(?s)^.*$", Replacement: strings.ReplaceAll(path, "$", "$$")}}}
}

func readReplaceRegex(r *reader) []Middleware {
	return []Middleware{{RewritePath: &RewritePath{Regex: r.regexp("regex"), Replacement: r.replacement()}}}
}

func readRedirectRegex(r *reader) []Middleware {
	return []Middleware{{RedirectRegex: &RedirectRegex{
		Regex: r.regexp("regex"), Replacement: r.replacement(), Permanent: r.flag("permanent"),
	}}}
}

// replacement reads a replacement string with references such as ${1}. It converts $$ to $, because Compose
// files escape a dollar sign that way and other deployment tools pass both characters through. No real URL
// contains $$.
func (r *reader) replacement() string {
	return strings.ReplaceAll(r.text("replacement"), "$$", "$")
}

func readRedirectScheme(r *reader) []Middleware {
	to := &RedirectScheme{Scheme: lower(r.text("scheme")), Port: r.text("port"), Permanent: r.flag("permanent")}
	if to.Scheme != "http" && to.Scheme != "https" {
		r.fail("scheme", "%q is neither http nor https", to.Scheme)
	}
	if to.Port != "" {
		if _, err := readPort(to.Port); err != nil {
			r.fail("port", "%q is not a valid port: remove the label to use the scheme's default port", to.Port)
		}
	}
	return []Middleware{{RedirectScheme: to}}
}
