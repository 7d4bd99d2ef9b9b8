package api

import (
	"testing"
)

func TestParseAllowFrom(t *testing.T) {
	for value, want := range map[string]string{
		"none": "", " none ": "", "any": "any", "web": "web", "web,web": "web",
		"web, stack:monitoring ,shop_api:5432,any:53/udp": "web stack:monitoring shop_api:5432/tcp any:53/udp",
		"stack:shop:80": "stack:shop:80/tcp",
	} {
		got, err := ParseAllowFrom(value)
		text := ""
		for i, c := range got {
			if i > 0 {
				text += " "
			}
			text += c.String()
		}
		if err != nil || text != want {
			t.Errorf("%q: %q, %v; want %q", value, text, err, want)
		}
	}
	for _, value := range []string{"", ",", "web,", "none,web", "stack:", "we b", "web:", "web:0", "web:70000", "web:80/icmp", "stack:a:b:80", "10.0.0.0/8", "web;db"} {
		if got, err := ParseAllowFrom(value); err == nil {
			t.Errorf("%q is accepted: %v", value, got)
		}
	}
}

func TestAllowedClientMatches(t *testing.T) {
	shopDB, db := Identity{Name: "shop_db", Stack: "shop"}, Identity{Name: "db"}
	for _, tt := range []struct {
		entry      string
		client, of Identity
		want       bool
	}{
		{"web", Identity{Name: "web"}, db, true},
		{"web", Identity{Name: "web2"}, db, false},
		{"web", Identity{Name: "shop_web", Stack: "shop"}, shopDB, true},
		{"web", Identity{Name: "blog_web", Stack: "blog"}, shopDB, false},
		{"web", Identity{Name: "shop_web"}, shopDB, false}, // a name prefix alone does not make a service part of a stack
		{"web", Identity{Name: "shop_web", Stack: "shop"}, db, false},
		{"shop_web", Identity{Name: "shop_web", Stack: "shop"}, db, true},
		{"web", Identity{Name: "web-canary", CanaryOf: "web"}, db, true},
		{"web", Identity{Name: "shop_web-canary", Stack: "shop", CanaryOf: "shop_web"}, shopDB, true},
		{"stack:shop", Identity{Name: "x", Stack: "shop"}, db, true},
		{"stack:shop", Identity{Name: "shop_x"}, db, false},
		{"any", Identity{}, db, true},
		{"web", Identity{}, db, false}, // a standalone container
	} {
		allowed, err := ParseAllowFrom(tt.entry)
		if err != nil {
			t.Fatal(err)
		}
		if got := allowed[0].Matches(tt.client, tt.of); got != tt.want {
			t.Errorf("%s of %+v matches %+v: %t", tt.entry, tt.of, tt.client, got)
		}
	}
}

func TestSameIdentity(t *testing.T) {
	web, canary := Identity{Name: "web"}, Identity{Name: "web-canary", CanaryOf: "web"}
	if !web.Same(web) || !web.Same(canary) || !canary.Same(web) || web.Same(Identity{Name: "db"}) || web.Same(Identity{}) {
		t.Error("a service is not recognized")
	}
}
