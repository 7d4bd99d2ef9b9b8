package access

import (
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Verb is the action that a request performs, for access control.
type Verb string

// These are the access control verbs. Exec allows running a command in a task, which also allows reading the
// task's secrets.
const (
	Read   Verb = "read"
	Create Verb = "create"
	Update Verb = "update"
	Remove Verb = "remove"
	Exec   Verb = "exec"
	// PortForward allows connections to every TCP port of a task, including ports on its loopback interface.
	PortForward Verb = "port-forward"
	// Reveal allows reading the values of variables. Read allows only reading their names.
	Reveal Verb = "reveal"
	// ListBackups allows seeing which backups the data of a stack has. The wildcard does not include it.
	ListBackups Verb = "list-backups"
)

// Verbs returns all verbs.
func Verbs() []Verb {
	return []Verb{Read, Create, Update, Remove, Exec, PortForward, Reveal, ListBackups}
}

// Kind is the type of object that a request acts on, for access control.
type Kind string

// These are the object kinds for access control. Tasks count as part of their services. Engine covers
// everything in a node's own Docker engine; permission to change it is equivalent to root access on the node.
const (
	Services   Kind = "service"
	Secrets    Kind = "secret"
	Configs    Kind = "config"
	Variables  Kind = "variable"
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
	return []Kind{Services, Secrets, Configs, Variables, Networks, Quotas, Nodes, Cluster, Registries, Tokens, Policies, AuditLog, Engine}
}

// inStacks reports whether objects of a kind belong to stacks.
func (k Kind) inStacks() bool {
	return slices.Contains([]Kind{Services, Secrets, Configs, Variables, Networks, Quotas}, k)
}

// shared reports whether callers who may read this kind can read all of its objects even if they are limited
// to certain stacks. Clients need these objects to work, and the objects reveal nothing about other stacks.
func (k Kind) shared() bool { return k == Nodes || k == Cluster }

// all is the wildcard for all verbs, kinds or privileges.
const all = "*"

// Names of the roles that every cluster has.
const (
	View   = "view"
	Deploy = "deploy"
	// Developer is the only built-in role that a custom role can replace, because custom roles of this name are older.
	Developer = "developer"
	Admin     = "admin"
)

// BuiltIn returns the roles that every cluster has.
func BuiltIn() []api.Role {
	read := api.Rule{Verbs: []string{string(Read)}, Kinds: []string{all}}
	deploy := api.Rule{
		Verbs: []string{string(Create), string(Update), string(Remove)},
		Kinds: []string{string(Services), string(Secrets), string(Configs), string(Variables), string(Networks)},
	}
	debug := api.Rule{Verbs: []string{string(Exec), string(PortForward), string(ListBackups)}, Kinds: []string{string(Services)}}
	return []api.Role{
		{Name: View, Rules: []api.Rule{read}},
		{Name: Deploy, Rules: []api.Rule{read, deploy}},
		{Name: Developer, Rules: []api.Rule{read, deploy, debug}},
		{Name: Admin, Rules: []api.Rule{{Verbs: []string{all}, Kinds: []string{all}}}, Allow: []string{all}},
	}
}

// Grant holds a caller's permissions. A nil Grant allows everything.
type Grant struct {
	Who    string // names the caller and its role in messages
	Role   string
	Rules  []api.Rule
	Stacks []string // Stacks limits all rules to these stacks. If it is empty, there is no limit.
	Allow  []string // Allow lists the privileges that the caller's services may use; see Privilege.
	// LogOnly is true while a role is being tested: denials are recorded but not enforced.
	LogOnly bool
	any     []*Grant // any holds the grants that this grant combines. If it is set, it replaces Rules, Stacks and Allow; see Any.
	// previews maps the name of each preview environment to the stack that it is a preview of; see WithPreviews.
	previews map[string]string
}

// WithPreviews returns a copy of the caller's permissions (Grant) that records which stacks are preview
// environments, for use in matching stack names (api.Stack.Matches). The map parameter, named "of", maps the
// name of each preview to the stack that it is a preview of.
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

// MayIn reports whether the caller may perform an action on an object in a stack. Unlike May, it takes from
// its argument whether the stack is a preview environment, because this may have changed since the caller's
// permissions were loaded. An example is a preview environment that does not exist yet.
func (g *Grant) MayIn(v Verb, k Kind, stack api.Stack) bool {
	return g.WithPreviews(map[string]string{stack.Name: stack.PreviewOf}).May(v, k, stack.Name)
}

// KnowsPreview reports whether a stack was a preview environment when the caller's permissions (Grant) were loaded.
func (g *Grant) KnowsPreview(stack string) bool { return g != nil && g.previews[stack] != "" }

// Any combines the grants of a caller who has several roles. An action is allowed if any one of the grants
// allows it on its own.
func Any(who string, grants []*Grant) *Grant {
	if len(grants) == 1 {
		return grants[0]
	}
	g := &Grant{Who: who, any: grants}
	for _, one := range grants {
		if one.LogOnly {
			// One of the caller's roles is being tested in log-only mode. Denials by the combined permissions
			// are therefore logged but not enforced, and are attributed to that role.
			g.LogOnly, g.Role = true, one.Role
		}
	}
	return g
}

// For returns the part of a grant that lets the caller create or update objects of a kind in a stack.
// Services in that stack may use only the privileges that this part allows. For example, a user who is an
// admin of one stack and may only deploy to a second stack has no privileges in the second stack.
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

// Bindings returns the roles that a grant consists of, in the form in which they are stored.
func (g *Grant) Bindings() (all []api.RoleBinding) {
	if g.any == nil {
		return []api.RoleBinding{{Role: g.Role, Stacks: g.Stacks, Allow: g.Allow}}
	}
	for _, one := range g.any {
		all = append(all, one.Bindings()...)
	}
	return all
}

// has reports whether any of the grants that this grant combines satisfies a condition.
func (g *Grant) has(condition func(*Grant) bool) bool { return slices.ContainsFunc(g.any, condition) }

// May reports whether the caller may perform an action on an object in a stack. stack is "" for an object
// that belongs to no stack.
func (g *Grant) May(v Verb, k Kind, stack string) bool {
	if g != nil && g.any != nil {
		return g.has(func(one *Grant) bool { return one.May(v, k, stack) })
	}
	if g == nil {
		return true
	}
	if k == Variables {
		stack = strings.TrimSuffix(stack, api.AllPreviews) // The variables for the previews of a stack belong to that stack.
	}
	of := api.Stack{Name: stack, PreviewOf: g.previews[stack]}
	return slices.ContainsFunc(g.Rules, func(r api.Rule) bool {
		return g.hasVerb(r, v) && covers(r.Kinds, string(k)) && reaches(v, k, r.Stacks, of) && reaches(v, k, g.Stacks, of)
	})
}

// reaches reports whether a caller who is limited to certain stacks may perform an action on an object of the
// given kind and stack.
func reaches(v Verb, k Kind, limit []string, stack api.Stack) bool {
	switch {
	case len(limit) == 0, v == Read && k.shared():
		return true
	case v == Read && k == Networks && stack.Name == "":
		return true // Networks outside any stack are readable, because services may attach to them.
	case v != Read && k == Quotas:
		// Callers who are limited to certain stacks may not change quotas, because they could then lift their
		// own limits.
		return false
	}
	return k.inStacks() && slices.ContainsFunc(limit, stack.Matches)
}

// MayWith reports whether a single role both permits the caller's action and allows the given privilege.
func (g *Grant) MayWith(v Verb, k Kind, stack string, p api.Privilege) bool {
	if g != nil && g.any != nil {
		return g.has(func(one *Grant) bool { return one.MayWith(v, k, stack, p) })
	}
	return g.May(v, k, stack) && g.Allows(p)
}

// allowed returns the privileges that a grant allows for the objects that its rules cover.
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

// AsAuthor returns the privileges that a caller has when deploying to a stack.
func (g *Grant) AsAuthor(stack string) api.Author {
	if g.Everything() {
		return api.Author{Admin: true}
	}
	return api.Author{AllStacks: g.Everywhere(Update, Services), Allow: g.For(Services, stack).allowed()}
}

// Scope returns the restriction (api.Scope) on which objects a service spec may refer to by name, when this
// caller creates or updates a service in the given stack. It returns nil if there is no restriction.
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

// InScope converts the access restriction that is stored with a service (api.Scope) into permissions (Grant)
// to change the services of the stacks that the restriction lists.
func InScope(who string, s *api.Scope) *Grant {
	var grants []*Grant
	for _, stacks := range append([]string{s.Stack}, s.Stacks...) {
		limit, more, _ := strings.Cut(stacks, " ")
		rule := api.Rule{Verbs: []string{all}, Kinds: []string{string(Services)}, Stacks: strings.Fields(more)}
		grants = append(grants, &Grant{Who: who, Rules: []api.Rule{rule}, Stacks: []string{limit}, Allow: s.Allow})
	}
	return Any(who, grants)
}

// stacks returns name patterns for the stacks whose services the caller may change.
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

// Somewhere reports whether the caller may perform an action on at least some objects of a kind.
func (g *Grant) Somewhere(v Verb, k Kind) bool {
	if g != nil && g.any != nil {
		return g.has(func(one *Grant) bool { return one.Somewhere(v, k) })
	}
	return g == nil || slices.ContainsFunc(g.Rules, func(r api.Rule) bool {
		limited := len(r.Stacks)+len(g.Stacks) > 0
		return g.hasVerb(r, v) && covers(r.Kinds, string(k)) && (!limited || k.inStacks() && (v == Read || k != Quotas) || v == Read && k.shared())
	})
}

// Everywhere reports whether the caller may perform an action on all objects of a kind.
func (g *Grant) Everywhere(v Verb, k Kind) bool {
	if g != nil && g.any != nil {
		return g.has(func(one *Grant) bool { return one.Everywhere(v, k) })
	}
	return g == nil || len(g.Stacks) == 0 && slices.ContainsFunc(g.Rules, func(r api.Rule) bool {
		return len(r.Stacks) == 0 && g.hasVerb(r, v) && covers(r.Kinds, string(k))
	})
}

// Everything reports whether the caller has all permissions and all privileges.
func (g *Grant) Everything() bool {
	if g != nil && g.any != nil {
		return g.has((*Grant).Everything)
	}
	return g == nil || g.Everywhere(all, all) && slices.Contains(g.Allow, all)
}

// Reason returns the message that explains that the caller may not perform an action on an object. name may be "".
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

// hasVerb reports whether one of the grant's rules includes a verb.
func (g *Grant) hasVerb(r api.Rule, v Verb) bool {
	if v == ListBackups && !g.Everything() {
		return slices.Contains(r.Verbs, string(v))
	}
	return covers(r.Verbs, string(v))
}

func covers(list []string, word string) bool {
	return slices.Contains(list, all) || slices.Contains(list, word)
}

// CheckRole validates a custom role that an administrator has defined.
func CheckRole(r *api.Role) error {
	if r.Name != Developer && slices.ContainsFunc(BuiltIn(), func(b api.Role) bool { return b.Name == r.Name }) {
		return fmt.Errorf("role %s is a built-in role and cannot be changed: choose another name", r.Name)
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
			return fmt.Errorf("%s: missing; valid values are %s, and * for all", list.field, strings.Join(list.known, ", "))
		}
		for _, w := range list.words {
			if w != all && !slices.Contains(list.known, w) {
				return fmt.Errorf("%s: %q is not valid; must be one of %s, or *", list.field, w, strings.Join(list.known, ", "))
			}
		}
	}
	return CheckStacks(r.Stacks)
}

// CheckStacks validates patterns for stack names.
func CheckStacks(patterns []string) error {
	for _, p := range patterns {
		if _, err := path.Match(p, ""); err != nil || p == "" || strings.ContainsAny(p, "/ ,") {
			return fmt.Errorf("stack %q: must be the name of a stack, in which * matches any text", p)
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
