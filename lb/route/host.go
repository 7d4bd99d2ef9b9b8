package route

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"unicode"

	"golang.org/x/net/idna"
)

// hostOf returns the host name from a Host header in lower case, without the port and without a trailing dot.
func hostOf(header string) string {
	h := header
	if i := strings.LastIndexByte(h, ':'); i >= 0 && strings.IndexByte(h[i:], ']') < 0 {
		h = h[:i]
	}
	if strings.HasPrefix(h, "[") {
		h = strings.TrimSuffix(h[1:], "]")
	}
	return strings.ToLower(strings.TrimSuffix(h, ".")) // ToLower allocates only if the name contains capital letters.
}

// readHost converts a host as a user wrote it to the form in which it appears in requests. A wildcard such as
// *.example.com matches any name with exactly one more DNS label.
func readHost(s string) (string, error) {
	if err := checkCharacters(s); err != nil {
		return "", err
	}
	given := s
	s = strings.TrimSpace(s)
	if _, rest, found := strings.Cut(s, "://"); found {
		rest, _, _ = strings.Cut(rest, "/")
		return "", fmt.Errorf("%q is a URL, not a host name: write %s", given, rest)
	}
	if a, err := netip.ParseAddr(strings.Trim(s, "[]")); err == nil {
		return a.String(), nil
	}
	if name, path, found := strings.Cut(s, "/"); found {
		return "", fmt.Errorf("the host %q has a path: write Host(`%s`) && PathPrefix(`/%s`)", given, name, path)
	}
	if name, port, found := strings.Cut(s, ":"); found {
		return "", fmt.Errorf("the host %q has a port: write %s; set the port of the containers with a separate label: "+
			"shoal.http.port=%s, or traefik.http.services.NAME.loadbalancer.server.port=%s", given, name, port, port)
	}
	s = strings.TrimSuffix(s, ".")
	name, wildcard := strings.CutPrefix(s, "*.")
	if strings.Contains(name, "*") {
		return "", fmt.Errorf("%q: a * is allowed only as the whole first part of a host name, as in *.example.com", given)
	}
	if lower(name) == strings.ToLower(name) && validName(lower(name)) {
		return s[:len(s)-len(name)] + lower(name), nil
	}
	ascii, err := idna.New(idna.MapForLookup(), idna.Transitional(false), idna.StrictDomainName(false)).ToASCII(name)
	if err != nil || !validName(ascii) {
		if strings.ContainsAny(s, " \t") {
			return "", fmt.Errorf("%q has spaces: separate several hosts with commas", given)
		}
		return "", fmt.Errorf("%q is not a valid host name: use a name such as app.example.com", given)
	}
	if wildcard {
		return "*." + ascii, nil
	}
	return ascii, nil
}

func validName(s string) bool {
	if s == "" || len(s) > 253 {
		return false
	}
	for label := range strings.SplitSeq(s, ".") {
		if label == "" || len(label) > 63 || strings.ContainsFunc(label, func(c rune) bool {
			return (c < 'a' || c > 'z') && (c < '0' || c > '9') && c != '-' && c != '_'
		}) {
			return false
		}
	}
	return true
}

// checkCharacters detects hard-to-see characters that word processors and web pages put into copied text,
// such as typographic quotes, long dashes and invisible spaces.
func checkCharacters(s string) error {
	for i, c := range s {
		switch {
		case strings.ContainsRune("“”„‘’‚´«»", c):
			return fmt.Errorf("character %d is %c, a typographic quotation mark: type ` instead", i+1, c)
		case strings.ContainsRune("–—−", c):
			return fmt.Errorf("character %d is %c, a long dash: type - instead", i+1, c)
		case c == unicode.ReplacementChar:
			return errors.New("the value is not UTF-8: type it again")
		case c > 0x7f && (unicode.IsSpace(c) || !unicode.IsPrint(c)), c < ' ' && c != '\t' && c != '\n' && c != '\r', c == 0x7f:
			return fmt.Errorf("character %d is invisible (%U): delete it, or replace it with a normal space", i+1, c)
		}
	}
	return nil
}
