package console

import (
	"net/http"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestStackVariables(t *testing.T) {
	const path = "/shoal/stacks/shop/variables"
	f := newShopFixture(t)
	f.answers["/shoal/stacks/shop/inputs"] = api.StackInputs{Supported: true}
	f.answers[path] = []api.VariableStatus{{Name: "API_KEY", SetBy: "token ci", State: api.VariablePending}}
	f.open("stacks/shop", "", "API_KEY", "pending", "token ci", "do/set-variable", "do/reveal-variable")

	for _, c := range []struct{ action, form, want string }{
		{"set-variable", "name=A&value=hunter2", `{"Set":{"A":"hunter2"}}`},
		{"set-variable", "name=A&generate=on&later=on", `{"Generate":["A"],"NoDeploy":true}`},
		{"import-variables", "text=A%3D'hunter2'%0D%0AB%3D", `{"Set":{"A":"hunter2","B":""}}`},
		{"import-variables", "text=A%3D1%0ACOMPOSE_PROFILES%3Dx", `{"Set":{"A":"1"}}`},
		{"remove-variable", "name=A&" + confirmedField + "=1", `{"Remove":["A"]}`},
	} {
		page := f.open("do/"+c.action, "stack=shop&"+c.form, "submitted")
		if got := strings.TrimSpace(f.writes[path]); got != c.want || strings.Contains(page, "hunter2") {
			t.Errorf("%s with %s has sent %s, or shows the value", c.action, c.form, got)
		}
	}
	clear(f.writes)
	f.open("do/set-variable", "stack=shop&name=A&value=", "the value is missing")
	if f.status != http.StatusBadRequest || len(f.writes) > 0 {
		t.Errorf("an empty value has status %d, and has sent %v", f.status, f.writes)
	}

	f.answers["/shoal/rights"] = api.Rights{Allowed: []string{"read service", "read variable"}}
	if page := f.open("stacks/shop", "", "API_KEY"); strings.Contains(page, "-variable\"") {
		t.Error("a reader gets buttons for variables")
	}
}

func TestStoredVariableIsNoDeployment(t *testing.T) {
	f := newShopFixture(t)
	f.answers["/shoal/overview"] = api.Overview{Services: []api.ServiceOverview{{Name: "shop_web", Stack: "shop"}}}
	f.open("do/set-variable", "stack=shop&name=A&value=1&later=on", "next deployment")
	if page := f.open("deploy/shop", "", "shop_web"); strings.Contains(page, "is deployed") {
		t.Error("the page reports a deployment")
	}
}
