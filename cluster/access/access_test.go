package access

import (
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func grant(role string, stacks ...string) *Grant {
	for _, r := range BuiltIn() {
		if r.Name == role {
			return &Grant{Who: "token t", Rules: r.Rules, Allow: r.Allow, Stacks: stacks}
		}
	}
	return &Grant{}
}

func TestMay(t *testing.T) {
	for _, c := range []struct {
		g     *Grant
		verb  Verb
		kind  Kind
		stack string
		want  bool
	}{
		{nil, Remove, Nodes, "", true},
		{grant(View), Read, Secrets, "shop", true},
		{grant(View), Update, Services, "shop", false},
		{grant(View), Exec, Services, "shop", false},
		{grant(View, "shop"), Read, Services, "blog", false},
		{grant(View, "shop"), Read, Services, "", false},
		{grant(View, "shop"), Read, Networks, "", true}, // the stack's services may join the network
		{grant(View, "shop"), Read, Nodes, "", true},
		{grant(View, "shop"), Read, Engine, "", false},
		{grant(View, "shop"), Read, AuditLog, "", false},
		{grant(View, "shop-*"), Read, Services, "shop-2", true},
		{grant(Deploy), Create, Services, "", true},
		{grant(Deploy), Exec, Services, "shop", false},
		{grant(Deploy), Update, Nodes, "", false},
		{grant(Deploy, "shop"), Create, Networks, "", false},
		{grant(Deploy, "shop"), Create, Networks, "shop", true},
		{grant(Admin, "shop"), Exec, Services, "shop", true},
		{grant(Admin, "shop"), Update, Nodes, "", false},
		{grant(Admin), Update, Cluster, "", true},
	} {
		if got := c.g.May(c.verb, c.kind, c.stack); got != c.want {
			t.Errorf("%+v: %s %s of %q: %v", c.g, c.verb, c.kind, c.stack, got)
		}
	}
	if !grant(Admin).Everything() || grant(Admin, "shop").Everything() || grant(Deploy).Everything() {
		t.Error("only an administrator without limits may do everything")
	}
}

func TestAllows(t *testing.T) {
	for allow, fits := range map[string]bool{
		"*": true, "bind": true, "bind:/srv/data": true, "bind:/srv/data/": true, "bind:/srv": false, "bind:/srv/*": false, "capability": false,
	} {
		if g := (&Grant{Allow: []string{allow}}); g.Allows(api.Privilege{Name: api.PrivilegeBind, Value: "/srv/data"}) != fits {
			t.Errorf("%s: want %v", allow, fits)
		}
	}
}

func TestSecret(t *testing.T) {
	s := NewSecret([]byte("root"), api.NewID())
	back, err := ParseSecret(" " + s.String() + "\r\n")
	if err != nil || back != s || !back.Matches(s.Hash()) || NewSecret(nil, "x").Matches(s.Hash()) {
		t.Errorf("%v: %v, %v", s, back, err)
	}
	for _, text := range []string{"", "SWMTKN-1-a-b", s.String()[:50], s.String() + "a", strings.ReplaceAll(s.String(), "_", "-")} {
		if _, err := ParseSecret(text); err == nil || text != "" && strings.Contains(err.Error(), s.Key) {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func TestSecretID(t *testing.T) {
	a, b := NewSecret(nil, "x"), NewSecret(nil, "x")
	id := SecretFingerprint(a.Hash())
	if id != SecretFingerprint(a.Hash()) || id == SecretFingerprint(b.Hash()) || len(id) != 10 || SecretFingerprint(nil) != "" {
		t.Errorf("%q and %q", id, SecretFingerprint(b.Hash()))
	}
	if strings.Contains(a.String(), id) || strings.Contains(tokenEncoding().EncodeToString(a.Hash()), id) {
		t.Error("it is a part of the secret, or of what is stored of it")
	}
}

func TestCheckRole(t *testing.T) {
	rule := func(verb, kind string, stacks ...string) api.Rule {
		return api.Rule{Verbs: []string{verb}, Kinds: []string{kind}, Stacks: stacks}
	}
	for want, r := range map[string]api.Role{
		"":                   {Name: "ops", Rules: []api.Rule{rule("*", "service", "a", "b-*")}, Allow: []string{"bind:/srv", "capability"}},
		"is a built-in role": {Name: "view", Rules: []api.Rule{rule("read", "*")}},
		"has no rules":       {Name: "ops"},
		`verbs: "watch" is not valid; must be one of`:         {Name: "ops", Rules: []api.Rule{rule("watch", "service")}},
		`kinds: "pod" is not valid; must be one of`:           {Name: "ops", Rules: []api.Rule{rule("read", "pod")}},
		"rule 1: verbs: missing":                              {Name: "ops", Rules: []api.Rule{{Kinds: []string{"*"}}}},
		`stack "a,b"`:                                         {Name: "ops", Rules: []api.Rule{rule("read", "*", "a,b")}},
		`allow "root": the valid privileges are auth-server[`: {Name: "ops", Rules: []api.Rule{rule("read", "*")}, Allow: []string{"root"}},
		"must be an absolute path":                            {Name: "ops", Rules: []api.Rule{rule("read", "*")}, Allow: []string{"bind:srv"}},
	} {
		err := CheckRole(&r)
		if want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%q: %v", want, err)
		}
	}
}

// TestScope checks which other stacks and objects the names in a service may refer to.
func TestScope(t *testing.T) {
	part := &Grant{Rules: []api.Rule{{Verbs: []string{"update"}, Kinds: []string{"service"}, Stacks: []string{"shop-*", "blog", "wiki"}}}, Stacks: []string{"shop-1", "b*"}}
	auth := grant(Deploy, "shop", "blog")
	auth.Allow = []string{"auth-server:sso", "device"}
	for name, c := range map[string]struct {
		g      *Grant
		stacks string
		others string
	}{
		"one":     {grant(Deploy, "shop"), "", ""},
		"two":     {auth, "blog", "auth-server:sso"},
		"both":    {part, "blog b* blog shop-1 shop-* b* shop-* shop-1 wiki b* wiki shop-1", ""},
		"several": {Any("ann", []*Grant{grant(Admin, "shop"), grant(Deploy, "blog"), grant(View)}), "blog", "*"},
	} {
		s := c.g.Scope("shop")
		if s == nil || s.Stack != "shop" || strings.Join(s.Stacks, " ") != c.stacks || strings.Join(s.Allow, " ") != c.others {
			t.Errorf("%s: %+v", name, s)
		}
	}
	for _, stack := range []string{"shop-1", "blog", "bees", "wiki", "shop-2", "shop"} {
		if s := part.Scope("other"); s.Owns(stack) != part.May(Update, Services, stack) || InScope("x", s).May(Update, Services, stack) != s.Owns(stack) {
			t.Errorf("%s: the scope %+v says something else than the role", stack, s)
		}
	}
	for _, g := range []*Grant{nil, grant(Deploy), grant(Admin), Any("ann", []*Grant{grant(Deploy), grant(View, "shop")})} {
		if s := g.Scope("shop"); s != nil {
			t.Errorf("%+v: %+v", g, s)
		}
	}
}
