package route

import (
	"maps"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// This file determines which services a name in routing labels can refer to. A name that a service's labels
// define is visible in its own stack and normally in all other stacks too. However, if the user who deployed
// the service is restricted to certain stacks, other stacks see only the names that begin with that service's
// stack name. A stack therefore cannot hijack a name that another stack's labels refer to, either before or
// after those labels are set.

// Equal reports whether two versions of a service have the same routing configuration.
func (s *Service) Equal(o *Service) bool {
	return s.ID == o.ID && s.Name == o.Name && s.Stack == o.Stack && s.IsPreview == o.IsPreview &&
		s.Scope.Equal(o.Scope) && maps.Equal(s.Labels, o.Labels)
}

// home returns the stack that a service belongs to. A canary has no stack label, so its stack is taken from
// its access control scope.
func (s *Service) home() string {
	if s.Stack == "" && s.Scope != nil {
		return s.Scope.Stack
	}
	return s.Stack
}

// stacks is the set of all stack names, normalized by the flat function.
type stacks map[string]bool

func stacksOf(all []*parsed) stacks {
	s := stacks{}
	last := ""
	for _, p := range all {
		// Skip repeated stacks cheaply. The services are sorted by name, so services of the same stack are
		// mostly adjacent.
		if home := p.service.home(); home != last {
			s[flat(home)] = true
			last = home
		}
	}
	return s
}

// own reports whether a name belongs to a stack, which is the case if it equals the stack's name or begins
// with it. If a stack a_b exists, a name that begins with a_b belongs to that stack and not to stack a.
func (s stacks) own(name, stack string) bool {
	name, stack = flat(name), flat(stack)
	if stack == "" || name != stack && !strings.HasPrefix(name, stack+"-") {
		return false
	}
	for i := len(stack) + 1; i <= len(name); i++ {
		if (i == len(name) || name[i] == '-') && s[name[:i]] {
			return false
		}
	}
	return true
}

// flat normalizes a name as Traefik normalizes service names: in lower case, with dashes as separators.
func flat(name string) string { return lower(normalize(name)) }

// canReferTo reports whether the routing labels of one service (the parameter user) can refer to a name that
// the labels of another service (the parameter of) define.
func (s stacks) canReferTo(user, of *Service, name string) bool {
	return of.Scope.Owns(user.home()) || s.own(name, of.home()) || user.Scope != nil && user.Scope.Allows(api.UseAuthServer, of.Name)
}

// mayUse reports whether the labels of one service are allowed to route requests to the tasks of another service.
func mayUse(user, of *Service) bool {
	return user.Scope.Owns(of.home()) || user.Scope.Allows(api.UseAuthServer, of.Name)
}
