package route

import "testing"

// TestHidden checks that a route counts as hidden if another service receives all of its requests.
func TestHidden(t *testing.T) {
	for _, c := range []struct {
		route, other string
		hidden       bool
	}{
		{"Host(`a.test`)", "Host(`a.test`)", true},
		{"Host(`a.test`)", "Host(`b.test`)", false},
		{"Host(`a.test`)", "HostRegexp(`^[a-z]+\\.test$`)", true},
		{"Host(`a.b.test`)", "HostRegexp(`^[a-z]+\\.test$`)", false},
		{"Host(`a.b.test`)", "Host(`*.b.test`)", true},
		{"Host(`*.b.test`)", "Host(`a.b.test`)", false},
		{"Host(`a.test`) && PathPrefix(`/api/v1`)", "Host(`a.test`) && PathPrefix(`/api`)", true},
		{"Host(`a.test`)", "Host(`a.test`) && PathPrefix(`/api`)", false},
		{"Host(`a.test`)", "PathPrefix(`/`)", true},
		{"Host(`a.test`) || Host(`b.test`)", "Host(`b.test`) || Host(`a.test`) || Host(`c.test`)", true},
		{"Host(`a.test`) || Host(`d.test`)", "Host(`b.test`) || Host(`a.test`)", false},
		{"Host(`a.test`) && !Path(`/api/x`)", "Host(`a.test`) && !PathPrefix(`/api`)", false},
		{"Host(`a.test`) && !PathPrefix(`/api`)", "Host(`a.test`) && !Path(`/api/x`)", true},
		{"Host(`a.test`)", "Host(`a.test`) && Header(`X-Beta`, `1`)", false},
	} {
		table, _ := Compile([]Service{
			service("route", "traefik.http.routers.route.rule="+c.route, "traefik.http.routers.route.priority=10"),
			service("other", "traefik.http.routers.other.rule="+c.other, "traefik.http.routers.other.priority=20"),
		})
		for _, r := range table.Routes() {
			by := table.Hiding(r)
			if got := by != nil; got != (c.hidden && r.Name == "route") {
				t.Errorf("%s is hidden by %s: %v", r.Rule, c.other, got)
			}
		}
	}
	table := compile(t,
		service("route", "traefik.http.routers.route.rule=Host(`a.test`)"),
		service("other", "traefik.http.routers.other.rule=Host(`a.test`)", "traefik.http.routers.other.priority=99", "traefik.http.routers.other.entrypoints=web"),
	)
	if r := table.Hiding(table.Routes()[1]); r != nil {
		t.Errorf("%s is hidden by %s, which only answers HTTP", table.Routes()[1].Name, r.Name)
	}
}
