package route

import (
	"net/http"
	"regexp/syntax"
	"slices"
	"strings"
)

// index finds the routes that may match a host. It stores the routes' positions in the table, in order of precedence.
type index struct {
	byHost map[string][]int32 // keyed by host name, or by a domain suffix that begins with a dot
	others []int32            // the routes that may match any host
}

func newIndex(routes []*Route) index {
	x := index{byHost: map[string][]int32{}}
	for i, r := range routes {
		if r.keys == nil {
			x.others = append(x.others, int32(i))
		}
		for _, k := range r.keys {
			x.byHost[k] = append(x.byHost[k], int32(i))
		}
	}
	return x
}

// find returns the position of the first route that matches a request, or len(routes) if no route matches.
func (x *index) find(routes []*Route, q *http.Request, secure bool) int {
	host := hostOf(q.Host)
	best := first(routes, x.others, len(routes), q, secure)
	best = first(routes, x.byHost[host], best, q, secure)
	for i := range len(host) {
		if host[i] == '.' {
			best = first(routes, x.byHost[host[i:]], best, q, secure)
		}
	}
	return best
}

// first returns the first of the given positions that is below limit and whose route matches the request. It
// returns limit if there is none.
func first(routes []*Route, positions []int32, limit int, q *http.Request, secure bool) int {
	for _, p := range positions {
		if int(p) >= limit {
			break
		}
		if r := routes[p]; r.claimsPort(secure) && r.match(q) {
			return int(p)
		}
	}
	return limit
}

// keys returns the index keys of a rule. Every host that the rule matches is either equal to a key, or ends
// with a key that begins with a dot. nil means that the rule may match any host.
func (r *rule) keys() []string {
	switch {
	case r.op == match && r.name == "Host":
		return []string{strings.TrimPrefix(r.args[0], "*")}
	case r.op == match && r.name == "HostRegexp":
		if s := suffix(r.args[0]); s != "" {
			return []string{s}
		}
	case r.op == and: // For an AND rule, it is enough to use the operand with the fewest keys.
		var least []string
		for _, k := range r.kids {
			if keys := k.keys(); keys != nil && (least == nil || len(keys) < len(least)) {
				least = keys
			}
		}
		return least
	case r.op == or:
		var all []string
		for _, k := range r.kids {
			keys := k.keys()
			if keys == nil {
				return nil
			}
			all = append(all, keys...)
		}
		slices.Sort(all)
		return slices.Compact(all)
	}
	return nil
}

// suffix returns the domain, with a leading dot, that every host matching a regular expression ends with. It
// returns "" if there is no such domain.
func suffix(re string) string {
	tree, err := syntax.Parse(re, syntax.Perl)
	if err != nil || tree.Op != syntax.OpConcat || len(tree.Sub) < 2 {
		return ""
	}
	n := len(tree.Sub)
	if tree.Sub[n-1].Op != syntax.OpEndText || tree.Sub[n-2].Op != syntax.OpLiteral {
		return ""
	}
	end := string(tree.Sub[n-2].Rune)
	if i := strings.IndexByte(end, '.'); i >= 0 {
		return strings.ToLower(end[i:])
	}
	return ""
}
