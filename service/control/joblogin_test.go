package control_test

import (
	"testing"

	"github.com/shoal-cluster/shoal/internal/test/controltest"
)

func TestWhichLoginsMayBeOutlived(t *testing.T) {
	w := controltest.New(t)
	w.AcceptLogins("sub=*:deploy@shop", "sub=repo:acme/infra:admin")
	for _, c := range []struct {
		subject string
		claims  map[string]any
		allowed bool
	}{
		{"repo:acme/shop:ref:refs/heads/main", map[string]any{"actor": "ann"}, false},
		{"repo:acme@123/shop@456:ref:refs/heads/main", nil, false},
		{"project_path:acme/shop:ref_type:branch:ref:main", map[string]any{"user_email": "ann@example.com"}, false},
		{"repo:acme/infra", nil, true},
		{"17", map[string]any{"email": "ann@example.com"}, true},
		{"17", map[string]any{"preferred_username": "ann"}, true},
		{"17", map[string]any{"name": "Ann"}, true},
		{"17", map[string]any{"groups": []any{"devs"}}, true},
		{"ann@example.com", map[string]any{"email": "ann@example.com"}, true},
	} {
		if err := w.LogIn(c.subject, c.claims).MayOutliveLogin("shop", "create a hook", ""); (err == nil) != c.allowed {
			t.Errorf("%v: got %v", c.claims, err)
		}
	}
	if err := w.LimitedTo("shop").MayOutliveLogin("shop", "create a hook", ""); err != nil {
		t.Error(err)
	}
}
