package route

import (
	"regexp"
	"slices"
	"strings"
)

// Label returns the name of the label that contains the route's rule.
func (r *Route) Label() string { return r.origin }

// Hiding returns a route of another service that shadows the given route, because it matches all of the same
// requests with a higher priority. It returns nil if there is no such route. It does not detect several
// routes that shadow the route only in combination.
func (t *Table) Hiding(r *Route) *Route {
	for _, positions := range t.index.around(r.keys) {
		for _, i := range positions {
			other := t.routes[i]
			if other.Priority <= r.Priority {
				break // The routes are sorted by priority, so no later route can shadow this one.
			}
			if other.Service != r.Service && (!r.Plain || other.claimsPort(false)) && (!r.Secure || other.Secure) && (implication{}).holds(r.rule, other.rule) {
				return other
			}
		}
	}
	return nil
}

// around returns the positions of the routes that may match all hosts of a rule with the given index keys.
func (x *index) around(keys []string) [][]int32 {
	lists := [][]int32{x.others}
	if len(keys) == 0 {
		return lists
	}
	host := keys[0]
	lists = append(lists, x.byHost[host])
	for i := 1; i < len(host); i++ {
		if host[i] == '.' {
			lists = append(lists, x.byHost[host[i:]])
		}
	}
	return lists
}

// implication caches which routing rules imply which other rules, so that nested rules are compared only once.
type implication map[[2]*rule]bool

// holds reports whether rule b matches every request that rule a matches. It may return a false negative, but
// never a false positive.
func (m implication) holds(a, b *rule) bool {
	pair := [2]*rule{a, b}
	known, ok := m[pair]
	if !ok {
		known = m.compare(a, b)
		m[pair] = known
	}
	return known
}

func (m implication) compare(a, b *rule) bool {
	fromA := func(k *rule) bool { return m.holds(k, b) }
	toB := func(k *rule) bool { return m.holds(a, k) }
	switch {
	case b.op == and:
		return !slices.ContainsFunc(b.kids, func(k *rule) bool { return !toB(k) })
	case a.op == or:
		return !slices.ContainsFunc(a.kids, func(k *rule) bool { return !fromA(k) })
	case b.op == or && slices.ContainsFunc(b.kids, toB), a.op == and && slices.ContainsFunc(a.kids, fromA):
		return true
	case a.op == not && b.op == not:
		return m.holds(b.kids[0], a.kids[0])
	}
	return a.op == match && b.op == match && impliesMatcher(a, b)
}

func impliesMatcher(a, b *rule) bool {
	if a.name == b.name && slices.Equal(a.args, b.args) {
		return true
	}
	has, wants := a.args[0], b.args[0]
	path := a.name == "Path" || a.name == "PathPrefix"
	switch {
	case b.name == "PathPrefix":
		return wants == "/" || path && strings.HasPrefix(has, wants)
	case a.name == "Path" && b.name == "PathRegexp", a.name == "Host" && b.name == "HostRegexp" && !strings.HasPrefix(has, "*"):
		if b.name == "HostRegexp" {
			wants = "(?i)" + wants
		}
		return regexp.MustCompile(wants).MatchString(has) // newMatcher has already validated the regular expression.
	case a.name == "Host" && b.name == "Host":
		domain, wildcard := strings.CutPrefix(wants, "*")
		label, found := strings.CutSuffix(has, domain)
		return wildcard && found && label != "" && !strings.Contains(label, ".")
	}
	return false
}
