package api

import (
	"cmp"
	"slices"
	"strings"
)

// Scope restricts which objects the names in a service's spec may refer to, including objects that are
// created later. A service has a scope if its requester may change only the services of certain stacks. A nil
// Scope imposes no restriction.
type Scope struct {
	// Stack is the service's own stack. Stacks holds patterns for the other stacks whose services the
	// requester may change. An entry that contains a space consists of two patterns, and both must match.
	Stack  string
	Stacks []string `json:",omitempty"`
	// Allow lists the privileges to use objects of other stacks, written as in a role's allow list:
	// auth-server:sso_auth, volume:* or *.
	Allow []string `json:",omitempty"`
}

// Owns reports whether the service's access control scope lets it refer to all objects of the given stack.
// Nodes cannot tell whether a stack is a preview environment, so a stack name pattern in the scope counts
// only if it matches the name under both interpretations: as a regular stack and as a preview environment.
// Regular stacks that this rule would wrongly exclude are listed by their exact names in Stacks.
func (s *Scope) Owns(stack string) bool {
	misses := func(pattern string) bool { return !Matches(pattern, stack) || !AsPreview(stack).Matches(pattern) }
	return s == nil || stack == s.Stack || stack != "" && slices.ContainsFunc(s.Stacks, func(patterns string) bool {
		return !slices.ContainsFunc(strings.Fields(patterns), misses)
	})
}

// Allows reports whether the service may refer to the named object, which belongs to another stack or to no
// stack. use is the required privilege, such as UseAuthServer.
func (s *Scope) Allows(use, name string) bool {
	return s == nil || slices.ContainsFunc(s.Allow, func(a string) bool { return Permits(a, use, name) })
}

// Ambiguous reports whether a name that starts with a stack's name could also belong to another stack. For
// example, shop_b_data could be volume b_data of stack shop, or volume data of stack shop_b.
func Ambiguous(name, stack string) bool {
	rest := strings.TrimPrefix(name, stack+"_")
	return strings.ContainsAny(rest, "_{") // A template placeholder can expand to anything.
}

// Equal reports whether two scopes are identical.
func (s *Scope) Equal(o *Scope) bool {
	return s == o || s != nil && o != nil && s.Stack == o.Stack && slices.Equal(s.Stacks, o.Stacks) && slices.Equal(s.Allow, o.Allow)
}

// Intersect returns a scope, for a service in s.Stack, that allows only what both scopes allow. If two
// different patterns partly overlap, the result includes neither pattern.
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
