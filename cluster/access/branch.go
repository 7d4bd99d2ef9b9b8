package access

import (
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// ForBranch returns the permissions of a git branch in its preview environment: those of the role deploy, and the privileges
// in allow. It leaves out the actions that g, the grant of the stack's owner, does not permit.
func (g *Grant) ForBranch(branch string, preview api.Stack, allow []string) *Grant {
	out := &Grant{Who: "the preview of branch " + branch, Role: Deploy, Stacks: []string{preview.Name}, Allow: allow}
	for _, verb := range []Verb{Read, Create, Update, Remove} {
		kinds := Kinds()
		if verb != Read {
			kinds = []Kind{Services, Secrets, Configs, Variables, Networks}
		}
		kinds = slices.DeleteFunc(kinds, func(k Kind) bool { return !g.MayIn(verb, k, preview) })
		out.Rules = append(out.Rules, api.Rule{Verbs: []string{string(verb)}, Kinds: texts(kinds)})
	}
	return out
}

// ParsePrivilege returns the privilege that an entry such as secret:db names.
func ParsePrivilege(entry string) api.Privilege {
	name, value, _ := strings.Cut(entry, ":")
	return api.Privilege{Name: name, Value: value}
}
