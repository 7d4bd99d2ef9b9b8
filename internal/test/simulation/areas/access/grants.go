package access

import (
	"slices"
	"strings"
)

// operatorRole is a custom role, and operatorRules is its file.
const (
	operatorRole  = "operator"
	operatorRules = `rules:
  - {verbs: [read], kinds: ["*"]}
  - {verbs: [update, exec], kinds: [service]}
`
)

// firstToken is the token that each story of this area begins with.
const firstToken = "ci"

// grant is what a token is created with.
type grant struct {
	name, role string
	stack      string // a name, a prefix with "*", or "" for all stacks
}

// grants lists the tokens that stories can have. The name of a token decides its role and its stack.
func grants() []grant {
	return []grant{
		{firstToken, "deploy", redStack},
		{"regions", "deploy", "red-*"},
		{"release", "deploy", ""},
		{"ann", "view", ""},
		{"bob", "view", redStack},
		{"dev", "developer", redStack},
		{"oncall", operatorRole, redStack},
		{"lead", "admin", redStack},
	}
}

func grantNamed(name string) (grant, bool) {
	i := slices.IndexFunc(grants(), func(g grant) bool { return g.name == name })
	if i < 0 {
		return grant{}, false
	}
	return grants()[i], true
}

// right is a verb on a kind of object. The stack is "" for objects that belong to no stack.
type right struct{ verb, kind, stack string }

// has reports whether the role and the stack of a token allow an action.
func (g grant) has(wanted right) bool {
	isOfStack := slices.Contains([]string{"service", "secret", "config", "network"}, wanted.kind)
	switch {
	case wanted.verb == "read" && (wanted.kind == "node" || wanted.kind == "swarm"):
		return true
	case wanted.verb == "list-backups": // The list has the targets of the cluster, whatever the stack.
		return g.role == "developer"
	case !g.covers(wanted.stack):
		return false
	case wanted.verb == "read" || g.role == "admin":
		return true
	case g.role == "deploy":
		return isOfStack && wanted.verb != "exec"
	case g.role == "developer":
		return isOfStack
	case g.role == operatorRole:
		return wanted.kind == "service" && (wanted.verb == "update" || wanted.verb == "exec")
	}
	return false
}

// covers reports whether a token applies to a stack. A preview environment is covered together with its real stack.
func (g grant) covers(stack string) bool {
	stack, _, _ = strings.Cut(stack, "--")
	if prefix, isPattern := strings.CutSuffix(g.stack, "*"); isPattern {
		return strings.HasPrefix(stack, prefix)
	}
	return g.stack == "" || g.stack == stack
}

// lacks returns the first of the privileges that neither a token's role nor the list allowed includes, or "".
func (g grant) lacks(privileges, allowed []string) string {
	for _, privilege := range privileges {
		isFree := g.role == "admin" || g.stack == "" && strings.Contains(privilege, ":"+vaultStack+"_")
		if !isFree && !slices.Contains(allowed, privilege) {
			return privilege
		}
	}
	return ""
}
