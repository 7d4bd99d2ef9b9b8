package access

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestParseMapping(t *testing.T) {
	for text, want := range map[string]Mapping{
		"group=ops:admin":         {"groups", "ops", "admin", nil},
		"groups=devs:deploy@shop": {"groups", "devs", "deploy", []string{"shop"}},
		"sub=repo:acme/shop:ref:refs/heads/main:deploy@shop,shop-*":        {"sub", "repo:acme/shop:ref:refs/heads/main", "deploy", []string{"shop", "shop-*"}},
		"sub=repo:acme@123456/shop@456789:ref:refs/heads/main:deploy@shop": {"sub", "repo:acme@123456/shop@456789:ref:refs/heads/main", "deploy", []string{"shop"}},
		"email=ann@example.com:admin":                                      {"email", "ann@example.com", "admin", nil},
		"https://x.test/team=a=b:own":                                      {"https://x.test/team", "a=b", "own", nil},
	} {
		got, err := ParseMapping(text)
		if diff := cmp.Diff(want, got); err != nil || diff != "" {
			t.Errorf("%s: %v %s", text, err, diff)
		}
	}
	for text, want := range map[string]string{
		"ops:admin":             "must be CLAIM=VALUE:ROLE",
		"group=ops":             "must be CLAIM=VALUE:ROLE",
		"group=ops:":            "must be CLAIM=VALUE:ROLE",
		"=ops:admin":            "must be CLAIM=VALUE:ROLE",
		"group=:admin":          "must be CLAIM=VALUE:ROLE",
		"group=ops:@shop":       "before the @ is missing",
		"group=ops:deploy@":     `stack ""`,
		"group=ops:deploy@a, b": `stack " b"`,
	} {
		if _, err := ParseMapping(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestParseIssuers(t *testing.T) {
	for text, want := range map[string]string{
		"": "",
		`[{"issuer":"https://a.test","client-id":"shoal","roles":["group=ops:admin"]},{"issuer":"https://a.test/","client-id":"b","roles":[]}]`: "",
		`[{"issuer":"http://a.test","client-id":"shoal","roles":[]}]`:                                                                           "must be a URL like https://",
		`[{"issuer":"https://a.test","roles":[]}]`:                                                                                              "--oidc-client-id",
		`[{"issuer":"https://a.test","client-id":"a","roles":["ops"]}]`:                                                                         "must be CLAIM=VALUE:ROLE",
		`[{"issuer":"https://a.test","client-id":"a","roles":[]},{"issuer":"https://a.test","client-id":"b","roles":[]}]`:                       "is listed twice",
		`[{"issuer":"https://a.test","client":"a"}]`:                                                                                            "unknown field",
		`yes`: "must be a JSON list",
	} {
		_, err := ParseIssuers(text)
		if want == "" && err != nil || want != "" && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%s: %v", text, err)
		}
	}
}

func TestLike(t *testing.T) {
	for pattern, texts := range map[string][2]string{
		"ops":                 {"ops", "opsy"},
		"acme/*":              {"acme/a/b", "acme"},
		"*@example.com":       {"ann@example.com", "ann@example.com.evil.test"},
		"repo:*:ref:*/main":   {"repo:a/b:ref:refs/heads/main", "repo:a/b:ref:refs/heads/main2"},
		"a*a":                 {"aa", "a"},
		"*":                   {"", "-"},
		"[a]":                 {"[a]", "a"},
		"repo:acme/shop:*x*y": {"repo:acme/shop:xy", "repo:acme/shop:yx"},
	} {
		if !matchesWildcard(pattern, texts[0]) {
			t.Errorf("%s does not fit %q", pattern, texts[0])
		}
		if pattern != "*" && matchesWildcard(pattern, texts[1]) {
			t.Errorf("%s fits %q", pattern, texts[1])
		}
	}
}

func TestPerson(t *testing.T) {
	i := Issuer{URL: "https://id.test", Roles: []string{"group=ops:admin", "realm.roles=a:view", "email=ann@example.com:admin", "protected=true:view", "team=x:view"}}
	read := func(text string) map[string]any {
		claims := map[string]any{}
		if err := json.Unmarshal([]byte(text), &claims); err != nil {
			t.Fatal(err)
		}
		return claims
	}
	got := i.Person("42", read(`{"email":"ann@example.com","email_verified":true,"groups":["ops","dev"],"realm":{"roles":["a"]},"protected":true,"other":"x"}`))
	want := Caller{
		Means: Login, ID: "42", Name: "ann@example.com", Issuer: "https://id.test", Groups: []string{"ops", "dev"},
		Claims: map[string][]string{"realm.roles": {"a"}, "email": {"ann@example.com"}, "protected": {"true"}},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	got = i.Person("42", read(`{"email":"ann@example.com","email_verified":false,"preferred_username":"ann","groups":"ops"}`))
	if got.Name != "ann" || got.Claims != nil || len(got.Groups) != 1 {
		t.Errorf("an e-mail address that nobody verified counts: %+v", got)
	}
	if text := i.NoRole(got); !strings.Contains(text, "ann has no role") || !strings.Contains(text, "the groups ops") || !strings.Contains(text, "--oidc-role group=ops:view") {
		t.Error(text)
	}
}

// TestAny checks that a combination of roles allows exactly what each of the roles allows on its own.
func TestAny(t *testing.T) {
	both := Any("ann", []*Grant{grant(Admin, "shop"), grant(Deploy, "blog"), grant(View)})
	for _, c := range []struct {
		verb  Verb
		kind  Kind
		stack string
		want  bool
	}{
		{Exec, Services, "shop", true},
		{Exec, Services, "blog", false},
		{Update, Services, "blog", true},
		{Update, Services, "docs", false},
		{Read, Services, "docs", true},
		{Update, Nodes, "", false},
	} {
		if got := both.May(c.verb, c.kind, c.stack); got != c.want {
			t.Errorf("%s %s of %s: %v", c.verb, c.kind, c.stack, got)
		}
	}
	if !both.Everywhere(Read, Services) || both.Everywhere(Update, Services) || !both.Somewhere(Update, Services) || both.Everything() {
		t.Error("the roles are mixed up")
	}
	p := api.Privilege{Name: api.PrivilegeHostNetwork}
	if !both.For(Services, "shop").Allows(p) || both.For(Services, "blog").Allows(p) || both.For(Services, "docs").Allows(p) {
		t.Error("the administrator of one stack has its privileges in another")
	}
	if one := grant(Admin); Any("x", []*Grant{one}) != one || one.For(Services, "x") != one || (*Grant)(nil).For(Services, "x") != nil {
		t.Error("a single role is changed")
	}
}
