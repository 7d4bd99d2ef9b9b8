package access

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"shoal/internal/api"
)

// Verb is what a request does.
type Verb string

// The verbs. Exec runs a command in a task, which reads its secrets, too.
const (
	Read   Verb = "read"
	Create Verb = "create"
	Update Verb = "update"
	Remove Verb = "remove"
	Exec   Verb = "exec"
)

// Verbs returns all verbs.
func Verbs() []Verb { return []Verb{Read, Create, Update, Remove, Exec} }

// Kind is what a request concerns.
type Kind string

// The kinds. Tasks belong to their services. Engine is everything of a node's own engine:
// whoever may change that is root on the node.
const (
	Services   Kind = "service"
	Secrets    Kind = "secret"
	Configs    Kind = "config"
	Networks   Kind = "network"
	Quotas     Kind = "quota"
	Nodes      Kind = "node"
	Cluster    Kind = "swarm"
	Registries Kind = "registry"
	Tokens     Kind = "token"
	Policies   Kind = "policy"
	AuditLog   Kind = "audit"
	Engine     Kind = "engine"
)

// Kinds returns all kinds.
func Kinds() []Kind {
	return []Kind{Services, Secrets, Configs, Networks, Quotas, Nodes, Cluster, Registries, Tokens, Policies, AuditLog, Engine}
}

// inStacks reports whether objects of a kind belong to stacks.
func (k Kind) inStacks() bool {
	return slices.Contains([]Kind{Services, Secrets, Configs, Networks, Quotas}, k)
}

// shared reports whether everybody who may read the kind at all may do so whatever stacks they
// are limited to: clients need it to work, and it tells nothing of other stacks.
func (k Kind) shared() bool { return k == Nodes || k == Cluster }

// all stands for all verbs, kinds or privileges.
const all = "*"

// Names of the roles that every cluster has.
const (
	View   = "view"
	Deploy = "deploy"
	Admin  = "admin"
)

// BuiltIn returns the roles that every cluster has.
func BuiltIn() []api.Role {
	read := api.Rule{Verbs: []string{string(Read)}, Kinds: []string{all}}
	return []api.Role{
		{Name: View, Rules: []api.Rule{read}},
		{Name: Deploy, Rules: []api.Rule{read, {
			Verbs: []string{string(Create), string(Update), string(Remove)},
			Kinds: []string{string(Services), string(Secrets), string(Configs), string(Networks)},
		}}},
		{Name: Admin, Rules: []api.Rule{{Verbs: []string{all}, Kinds: []string{all}}}, Allow: []string{all}},
	}
}

// Grant is what a caller may do. A nil Grant allows everything.
type Grant struct {
	Who    string // names the caller and its role in messages
	Role   string
	Rules  []api.Rule
	Stacks []string // limits all rules; none for no limit
	Allow  []string // privileges of services; see Privilege
	// LogOnly is set while the role is only tried out: refusals are recorded, not enforced.
	LogOnly bool
	any     []*Grant // replaces rules, stacks and privileges; see Any
	// previews has the real stacks by the names of their previews; see WithPreviews.
	previews map[string]string
}

// WithPreviews returns a grant that knows which stacks are previews; see api.Stack.Matches. of has the real stacks by
// the names of the previews.
func (g *Grant) WithPreviews(of map[string]string) *Grant {
	if g == nil {
		return nil
	}
	out := *g
	out.previews, out.any = of, slices.Clone(g.any)
	for i, one := range out.any {
		out.any[i] = one.WithPreviews(of)
	}
	return &out
}

// MayIn is like May for a stack that need not be what it was when the grant was made, such as a preview that does not
// exist yet.
func (g *Grant) MayIn(v Verb, k Kind, stack api.Stack) bool {
	return g.WithPreviews(map[string]string{stack.Name: stack.PreviewOf}).May(v, k, stack.Name)
}

// KnowsPreview reports whether a stack was a preview when the grant was made.
func (g *Grant) KnowsPreview(stack string) bool { return g != nil && g.previews[stack] != "" }

// Any returns the grant of a caller who has several: each allows what it allows by itself.
func Any(who string, grants []*Grant) *Grant {
	if len(grants) == 1 {
		return grants[0]
	}
	g := &Grant{Who: who, any: grants}
	for _, one := range grants {
		if one.LogOnly {
			g.LogOnly, g.Role = true, one.Role // what it refuses, this role tries out
		}
	}
	return g
}

// For returns the part of a grant that lets its holder create or change something of a stack. What
// services may have there is what that part allows: whoever administers one stack, and may deploy to
// another, has no privileges in the other.
func (g *Grant) For(k Kind, stack string) *Grant {
	if g == nil || g.any == nil {
		return g
	}
	part := &Grant{Who: g.Who, Role: g.Role, LogOnly: g.LogOnly, any: []*Grant{}}
	for _, one := range g.any {
		if one.May(Create, k, stack) || one.May(Update, k, stack) {
			part.any = append(part.any, one)
		}
	}
	return part
}

// has reports whether one of the grants that a grant consists of fulfils a condition.
func (g *Grant) has(condition func(*Grant) bool) bool { return slices.ContainsFunc(g.any, condition) }

// May reports whether a caller may do something with an object of a stack; "" if it belongs to
// none.
func (g *Grant) May(v Verb, k Kind, stack string) bool {
	if g != nil && g.any != nil {
		return g.has(func(one *Grant) bool { return one.May(v, k, stack) })
	}
	if g == nil {
		return true
	}
	of := api.Stack{Name: stack, PreviewOf: g.previews[stack]}
	return slices.ContainsFunc(g.Rules, func(r api.Rule) bool {
		return covers(r.Verbs, string(v)) && covers(r.Kinds, string(k)) && reaches(v, k, r.Stacks, of) && reaches(v, k, g.Stacks, of)
	})
}

// reaches reports whether a limit to stacks leaves an object within reach.
func reaches(v Verb, k Kind, limit []string, stack api.Stack) bool {
	switch {
	case len(limit) == 0, v == Read && k.shared():
		return true
	case v == Read && k == Networks && stack.Name == "":
		return true // services may join them
	case v != Read && k == Quotas:
		return false // those who are limited may not lift it
	}
	return k.inStacks() && slices.ContainsFunc(limit, stack.Matches)
}

// MayWith reports whether one and the same role lets a caller do something, and allows a privilege.
func (g *Grant) MayWith(v Verb, k Kind, stack string, p api.Privilege) bool {
	if g != nil && g.any != nil {
		return g.has(func(one *Grant) bool { return one.MayWith(v, k, stack, p) })
	}
	return g.May(v, k, stack) && g.Allows(p)
}

// allowed returns the privileges that a grant allows in whatever its rules reach.
func (g *Grant) allowed() []string {
	if g.any == nil {
		return g.Allow
	}
	var all []string
	for _, one := range g.any {
		all = append(all, one.allowed()...)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// Scope returns what the names in a service's spec can mean that the caller writes for a stack; nil
// for anything.
func (g *Grant) Scope(stack string) *api.Scope {
	if g == nil || g.LogOnly || g.Everywhere(Update, Services) {
		return nil
	}
	s := &api.Scope{Stack: stack, Stacks: slices.DeleteFunc(g.stacks(), func(p string) bool { return p == stack })}
	for _, a := range g.For(Services, stack).allowed() {
		if name, _, _ := strings.Cut(a, ":"); a == all || slices.Contains([]string{api.UseAuthServer, api.UseVolume, useSecret, useConfig}, name) {
			s.Allow = append(s.Allow, a)
		}
	}
	return s
}

// InScope returns a grant to change the services that a scope covers.
func InScope(who string, s *api.Scope) *Grant {
	var grants []*Grant
	for _, stacks := range append([]string{s.Stack}, s.Stacks...) {
		limit, more, _ := strings.Cut(stacks, " ")
		rule := api.Rule{Verbs: []string{all}, Kinds: []string{string(Services)}, Stacks: strings.Fields(more)}
		grants = append(grants, &Grant{Who: who, Rules: []api.Rule{rule}, Stacks: []string{limit}, Allow: s.Allow})
	}
	return Any(who, grants)
}

// stacks returns patterns for the stacks whose services the caller may change.
func (g *Grant) stacks() (out []string) {
	for _, one := range g.any {
		out = append(out, one.stacks()...)
	}
	for _, r := range g.Rules {
		switch {
		case !covers(r.Verbs, string(Update)) || !covers(r.Kinds, string(Services)):
		case len(r.Stacks) == 0:
			out = append(out, g.Stacks...)
		case len(g.Stacks) == 0:
			out = append(out, r.Stacks...)
		default:
			for _, limit := range g.Stacks {
				for _, stack := range r.Stacks {
					out = append(out, stack+" "+limit)
				}
			}
		}
	}
	slices.Sort(out)
	return slices.Compact(out)
}

// Somewhere reports whether a caller may do something with at least some objects of a kind.
func (g *Grant) Somewhere(v Verb, k Kind) bool {
	if g != nil && g.any != nil {
		return g.has(func(one *Grant) bool { return one.Somewhere(v, k) })
	}
	return g == nil || slices.ContainsFunc(g.Rules, func(r api.Rule) bool {
		limited := len(r.Stacks)+len(g.Stacks) > 0
		return covers(r.Verbs, string(v)) && covers(r.Kinds, string(k)) && (!limited || k.inStacks() && (v == Read || k != Quotas) || v == Read && k.shared())
	})
}

// Everywhere reports whether a caller may do something with all objects of a kind.
func (g *Grant) Everywhere(v Verb, k Kind) bool {
	if g != nil && g.any != nil {
		return g.has(func(one *Grant) bool { return one.Everywhere(v, k) })
	}
	return g == nil || len(g.Stacks) == 0 && slices.ContainsFunc(g.Rules, func(r api.Rule) bool {
		return len(r.Stacks) == 0 && covers(r.Verbs, string(v)) && covers(r.Kinds, string(k))
	})
}

// Everything reports whether a caller may do all that there is.
func (g *Grant) Everything() bool {
	if g != nil && g.any != nil {
		return g.has((*Grant).Everything)
	}
	return g == nil || g.Everywhere(all, all) && slices.Contains(g.Allow, all)
}

// Reason returns why the caller may not do something with an object. name may be "".
func (g *Grant) Reason(v Verb, k Kind, name, stack string) string {
	text := fmt.Sprintf("%s may not %s %s", g.Who, v, k)
	if name != "" {
		text += " " + name
	}
	switch {
	case stack != "":
		text += " of stack " + stack
	case name != "" && k.inStacks() && g.Somewhere(v, k):
		text += fmt.Sprintf(", which belongs to no stack: label it %s=STACK", api.StackLabel)
	}
	return text
}

func covers(list []string, word string) bool {
	return slices.Contains(list, all) || slices.Contains(list, word)
}

// CheckRole returns what is wrong with a role that an administrator wrote.
func CheckRole(r *api.Role) error {
	if slices.ContainsFunc(BuiltIn(), func(b api.Role) bool { return b.Name == r.Name }) {
		return fmt.Errorf("role %s exists in every cluster and cannot be changed: choose another name", r.Name)
	}
	if len(r.Rules) == 0 {
		return fmt.Errorf("role %s has no rules: it would allow nothing", r.Name)
	}
	for i, rule := range r.Rules {
		if err := checkRule(&rule); err != nil {
			return fmt.Errorf("role %s, rule %d: %w", r.Name, i+1, err)
		}
	}
	return CheckAllow(r.Allow)
}

func checkRule(r *api.Rule) error {
	for _, list := range []struct {
		field        string
		words, known []string
	}{{"verbs", r.Verbs, texts(Verbs())}, {"kinds", r.Kinds, texts(Kinds())}} {
		if len(list.words) == 0 {
			return fmt.Errorf("%s: missing; there are %s, and * for all", list.field, strings.Join(list.known, ", "))
		}
		for _, w := range list.words {
			if w != all && !slices.Contains(list.known, w) {
				return fmt.Errorf("%s: %q is none of %s, nor *", list.field, w, strings.Join(list.known, ", "))
			}
		}
	}
	return CheckStacks(r.Stacks)
}

// CheckStacks returns what is wrong with patterns for names of stacks.
func CheckStacks(patterns []string) error {
	for _, p := range patterns {
		if _, err := path.Match(p, ""); err != nil || p == "" || strings.ContainsAny(p, "/ ,") {
			return fmt.Errorf("stack %q: must be the name of a stack, in which * stands for any text", p)
		}
	}
	return nil
}

func texts[T ~string](list []T) []string {
	out := make([]string, len(list))
	for i, t := range list {
		out[i] = string(t)
	}
	return out
}
