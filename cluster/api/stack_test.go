package api

import "testing"

func TestStackMatches(t *testing.T) {
	preview, ordinary := Stack{Name: "shop--pr-1", PreviewOf: "shop"}, Stack{Name: "shop--pr-1"}
	for pattern, want := range map[string]struct{ preview, ordinary bool }{
		"shop":       {true, false},
		"sh*p":       {true, false},
		"*":          {true, true},
		"shop*":      {true, true},
		"shop--*":    {true, true},
		"shop--pr-1": {true, true},
		"*--pr-1":    {true, true},
		"shop-*":     {false, true},
		"*-1":        {false, true},
		"blog":       {false, false},
	} {
		if preview.Matches(pattern) != want.preview || ordinary.Matches(pattern) != want.ordinary {
			t.Errorf("%s: covers the preview: %v, an ordinary stack of that name: %v; want %+v", pattern, preview.Matches(pattern), ordinary.Matches(pattern), want)
		}
	}
	if (Stack{}).Matches("*") {
		t.Error("* covers objects without a stack")
	}
}

func TestAsPreview(t *testing.T) {
	for name, want := range map[string]string{
		"shop--pr-1": "shop", "a--b--c": "a--b", "shop---x": "shop-", "shop": "", "--x": "", "shop--": "", "shop--X": "", "shop--a_b": "",
	} {
		if got := AsPreview(name); got != (Stack{Name: name, PreviewOf: want}) {
			t.Errorf("%s: %+v, want a preview of %q", name, got, want)
		}
	}
}

func TestScopeIntersect(t *testing.T) {
	a := &Scope{Stack: "shop", Stacks: []string{"blog", "eu-*", "us-*"}, Allow: []string{"auth-server:sso", "volume"}}
	b := &Scope{Stack: "shop", Stacks: []string{"eu-1", "us-*", "wiki"}, Allow: []string{"secret:key", "volume:media_*"}}
	want := &Scope{Stack: "shop", Stacks: []string{"eu-1", "us-*"}, Allow: []string{"volume:media_*"}}
	if !a.Intersect(b).Equal(want) || !b.Intersect(a).Equal(want) {
		t.Errorf("%+v and %+v, want %+v", a.Intersect(b), b.Intersect(a), want)
	}
	var unlimited *Scope
	if !a.Intersect(a).Equal(a) || unlimited.Intersect(a) != a || a.Intersect(unlimited) != a {
		t.Error("a scope changes by intersecting it with itself, or with none")
	}
}
