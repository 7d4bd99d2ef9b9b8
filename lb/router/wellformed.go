package router

import (
	"net/http"

	"golang.org/x/net/http/httpguts"
)

// The HTTP parsers accept only well-formed client requests, but middlewares add text from service labels. A
// line break in that text would end a header or the request line, and the rest of the text would inject
// another header or another request.

// malformedError names the part of a request that contains a character that HTTP does not allow.
type malformedError struct{ part string }

func (e malformedError) Error() string {
	return "the " + e.part + " would contain a character that HTTP does not allow there"
}

// checkRequest returns an error if a request cannot be written as valid HTTP/1.1.
func checkRequest(r *http.Request, host string) error {
	target := r.RequestURI
	if target == "" {
		target = r.URL.RequestURI()
	}
	switch {
	case !httpguts.ValidHeaderFieldName(r.Method):
		return malformedError{"method"}
	case !isWord(target):
		return malformedError{"address"}
	case !isWord(host):
		return malformedError{"host"}
	}
	for name, values := range r.Header {
		if !httpguts.ValidHeaderFieldName(name) {
			return malformedError{"name of a header"}
		}
		for _, v := range values {
			if !isHeaderValue(v) {
				return malformedError{"header " + name}
			}
		}
	}
	return nil
}

// isWord reports whether a text has neither spaces nor control characters.
func isWord(s string) bool {
	for i := range len(s) {
		if s[i] <= ' ' || s[i] == 0x7f {
			return false
		}
	}
	return true
}
