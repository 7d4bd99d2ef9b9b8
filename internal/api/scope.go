package api

import (
	"cmp"
	"slices"
	"strings"
)

// Scope limits what the names in a service's spec can mean, even if objects get these names later. A
// service has one if its requester may only change the services of some stacks. A nil Scope limits
// nothing.
type Scope struct {
	// Stack is the service's own. Stacks are patterns for the others whose services the requester may
	// change; one with a space is two, which both have to fit.
	Stack  string
	Stacks []string `json:",omitempty"`
	// Allow has the privileges to use objects of other stacks, as roles allow them:
	// auth-server:sso_auth, volume:* or *.
	Allow []string `json:",omitempty"`
}

// Owns reports whether names may mean all objects of a stack. Nodes do not know which stacks are previews, so a pattern
// has to cover the stack in either case. Stacks lists the ordinary stacks by name for which that would be too strict.
func (s *Scope) Owns(stack string) bool {
	misses := func(pattern string) bool { return !Matches(pattern, stack) || !AsPreview(stack).Matches(pattern) }
	return s == nil || stack == s.Stack || stack != "" && slices.ContainsFunc(s.Stacks, func(patterns string) bool {
		return !slices.ContainsFunc(strings.Fields(patterns), misses)
	})
}

// Allows reports whether a name may mean an object of another stack, or of none. use is the privilege
// for that, such as UseAuthServer.
func (s *Scope) Allows(use, name string) bool {
	return s == nil || slices.ContainsFunc(s.Allow, func(a string) bool { return Permits(a, use, name) })
}

// Ambiguous reports whether a name that begins with a stack's may also be that of another one:
// shop_b_data is volume b_data of stack shop, or volume data of stack shop_b.
func Ambiguous(name, stack string) bool {
	rest := strings.TrimPrefix(name, stack+"_")
	return strings.ContainsAny(rest, "_{") // a placeholder can become anything
}

// Equal reports whether two scopes allow the same.
func (s *Scope) Equal(o *Scope) bool {
	return s == o || s != nil && o != nil && s.Stack == o.Stack && slices.Equal(s.Stacks, o.Stacks) && slices.Equal(s.Allow, o.Allow)
}

// Intersect returns a scope that allows only what both allow, for a service of s.Stack. Where two different patterns
// overlap, it allows neither.
func (s *Scope) Intersect(o *Scope) *Scope {
	if s == nil || o == nil {
		return cmp.Or(s, o)
	}
	both := &Scope{Stack: s.Stack}
	for _, pair := range [][2]*Scope{{s, o}, {o, s}} {
		one, other := pair[0], pair[1]
		for _, stacks := range one.Stacks {
			if slices.Contains(other.Stacks, stacks) || !IsPattern(stacks) && other.Owns(stacks) {
				both.Stacks = append(both.Stacks, stacks)
			}
		}
		for _, allowed := range one.Allow {
			use, name, _ := strings.Cut(allowed, ":")
			if slices.Contains(other.Allow, allowed) || slices.Contains(other.Allow, "*") || slices.Contains(other.Allow, use) ||
				name != "" && !IsPattern(name) && other.Allows(use, name) {
				both.Allow = append(both.Allow, allowed)
			}
		}
	}
	slices.Sort(both.Stacks)
	slices.Sort(both.Allow)
	both.Stacks, both.Allow = slices.Compact(both.Stacks), slices.Compact(both.Allow)
	return both
}
