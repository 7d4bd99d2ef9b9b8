package route

import (
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"regexp/syntax"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/nearest"
)

// matcherNames returns the names of the rule matchers of Traefik 2 and 3.
func matcherNames() []string {
	return []string{
		"Host", "HostRegexp", "Path", "PathPrefix", "PathRegexp", "Method", "Header",
		"Headers", "HeaderRegexp", "HeadersRegexp", "Query", "QueryRegexp", "ClientIP",
	}
}

// newMatcher returns the rule for a matcher with its arguments. In Traefik 2 syntax, a matcher may have
// several arguments, of which any one must match, and the arguments may contain patterns in braces. old is
// true if the rule uses Traefik 2 syntax.
func newMatcher(name string, args []string, old bool) (*rule, error) {
	for _, a := range args {
		old = old || hasPattern(a)
	}
	each := func(name string, read func(string) (string, error)) (*rule, error) {
		rules := make([]*rule, len(args))
		for i, a := range args {
			value, err := read(a)
			if err != nil {
				return nil, err
			}
			rules[i] = call(name, value)
		}
		return join(or, rules...), nil
	}
	switch strings.ToLower(name) {
	case "host", "hostheader":
		return hosts(args)
	case "hostregexp":
		return each("HostRegexp", func(s string) (string, error) {
			if old {
				return readPattern(s, "[^.]+", "$")
			}
			return readRegexp(s)
		})
	case "path":
		if old {
			return each("PathRegexp", func(s string) (string, error) { return readPathPattern(s, "$") })
		}
		return each("Path", readPath)
	case "pathprefix":
		if old {
			return each("PathRegexp", func(s string) (string, error) { return readPathPattern(s, "") })
		}
		return each("PathPrefix", readPath)
	case "pathregexp":
		return each("PathRegexp", readRegexp)
	case "method":
		return each("Method", func(s string) (string, error) { return strings.ToUpper(strings.TrimSpace(s)), nil })
	case "clientip":
		return each("ClientIP", func(s string) (string, error) {
			p, err := api.ParseSubnet(strings.TrimSpace(s))
			return p.String(), err
		})
	case "header", "headers":
		return pairs("Header", args)
	case "headerregexp", "headersregexp":
		return pairs("HeaderRegexp", args)
	case "query":
		return query(args)
	case "queryregexp":
		if len(args) == 1 {
			return query(args)
		}
		return pairs("QueryRegexp", args)
	case "hostsni", "hostsniregexp", "alpn":
		return nil, fmt.Errorf("the matcher %s is for TCP routers: write Host(`app.example.com`)", name)
	}
	if near := nearest.Word(name, matcherNames()); near != "" {
		return nil, fmt.Errorf("there is no matcher %s; did you mean %s?", name, near)
	}
	return nil, fmt.Errorf("there is no matcher %s; the supported matchers are %s", name, strings.Join(matcherNames(), ", "))
}

// hosts returns the rule that matches any of the given host names. *.example.com matches exactly one
// additional DNS label, **.example.com matches any number of additional labels, and * matches all hosts.
func hosts(names []string) (*rule, error) {
	var rules []*rule
	for _, name := range names {
		domain, nested := strings.CutPrefix(strings.TrimSpace(name), "**.")
		if domain == "*" {
			rules = append(rules, call("HostRegexp", "^.*$"))
			continue
		}
		host, err := readHost(domain)
		if err != nil {
			return nil, err
		}
		if nested {
			rules = append(rules, call("HostRegexp", `^.+\.`+regexp.QuoteMeta(host)+"$"))
		} else {
			rules = append(rules, call("Host", host))
		}
	}
	return join(or, rules...), nil
}

// pairs returns the rule for a matcher that takes a name and a value. In Traefik 2 syntax there may be
// several such pairs, which must all match.
func pairs(name string, args []string) (*rule, error) {
	if len(args)%2 != 0 {
		return nil, fmt.Errorf("%s needs a name and a value: write %s(`X-Name`, `value`)", name, name)
	}
	var rules []*rule
	for i := 0; i < len(args); i += 2 {
		key, value := args[i], args[i+1]
		if strings.HasPrefix(name, "Header") {
			key = http.CanonicalHeaderKey(strings.TrimSpace(key))
		}
		if strings.HasSuffix(name, "Regexp") {
			if _, err := readRegexp(value); err != nil {
				return nil, err
			}
		}
		rules = append(rules, call(name, key, value))
	}
	return join(and, rules...), nil
}

// query parses a Query matcher, either as Query(`name`, `value`) of Traefik 3 or as Query(`name=value`, ...)
// of Traefik 2.
func query(args []string) (*rule, error) {
	if !strings.Contains(args[0], "=") {
		if len(args) > 2 {
			return nil, errors.New("the matcher Query takes one name and one value: write Query(`name`, `value`)")
		}
		return call("Query", args...), nil
	}
	var rules []*rule
	for _, a := range args {
		key, value, _ := strings.Cut(a, "=")
		if !hasPattern(value) {
			rules = append(rules, call("Query", key, value))
			continue
		}
		re, err := readPattern(value, ".*", "$")
		if err != nil {
			return nil, err
		}
		rules = append(rules, call("QueryRegexp", key, re))
	}
	return join(and, rules...), nil
}

func readPath(s string) (string, error) {
	s = strings.TrimSpace(s)
	if !strings.HasPrefix(s, "/") {
		return "", fmt.Errorf("path %q does not begin with a slash: write /%s", s, s)
	}
	return s, nil
}

func readPathPattern(s, end string) (string, error) {
	if _, err := readPath(s); err != nil {
		return "", err
	}
	return readPattern(s, "[^/]+", end)
}

func readRegexp(s string) (string, error) {
	tree, err := syntax.Parse(s, syntax.Perl)
	if err != nil {
		return "", fmt.Errorf("%q is not a valid Go regular expression: %w", s, err)
	}
	if size(tree) > maxRegexp {
		return "", fmt.Errorf("the regular expression %q is too large: use smaller repetition counts in braces", short(s))
	}
	return s, nil
}

// maxRegexp limits the expanded size of a regular expression, because a short repetition count such as {1000}
// can make it very large.
const maxRegexp = 5000

// size estimates the number of instructions in a compiled regular expression.
func size(re *syntax.Regexp) int {
	n := 1 + len(re.Rune)
	for _, sub := range re.Sub {
		n += size(sub)
	}
	if re.Op == syntax.OpRepeat {
		n *= max(re.Min, re.Max, 1)
	}
	return n
}

// hasPattern reports whether a value contains a Traefik 2 pattern, such as {name:[a-z]+}. This can be
// distinguished from a regular expression, in which a brace followed by a letter occurs only after \p, \P or
// \x.
func hasPattern(s string) bool {
	for i := range len(s) - 1 {
		if s[i] == '{' && (isLetter(s[i+1]) || s[i+1] == '_') &&
			(i < 2 || s[i-2] != '\\' || !strings.Contains("pPx", s[i-1:i])) {
			return true
		}
	}
	return false
}

// readPattern converts a Traefik 2 pattern to a regular expression. {name:regexp} becomes the given
// expression, a plain {name} becomes the default expression (the "unnamed" parameter), and all other text is
// matched literally.
func readPattern(s, unnamed, end string) (string, error) {
	var b strings.Builder
	b.WriteByte('^')
	for s != "" {
		i := strings.IndexByte(s, '{')
		if i < 0 {
			i = len(s)
		}
		b.WriteString(regexp.QuoteMeta(s[:i]))
		if s = s[i:]; s == "" {
			break
		}
		depth, stop := 0, -1
		for i := range len(s) {
			switch s[i] {
			case '{':
				depth++
			case '}':
				depth--
			}
			if depth == 0 {
				stop = i
				break
			}
		}
		if stop < 0 {
			return "", fmt.Errorf("%q has a brace that is not closed: write {name:[a-z]+}", s)
		}
		_, re, found := strings.Cut(s[1:stop], ":")
		if !found {
			re = unnamed
		}
		b.WriteString("(?:" + re + ")")
		s = s[stop+1:]
	}
	b.WriteString(end)
	return readRegexp(b.String())
}
