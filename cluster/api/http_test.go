package api

import (
	"maps"
	"testing"
)

// TestHTTPLabels checks that the subset of a service's labels that is sent to nodes defines the same routes
// as the full set.
func TestHTTPLabels(t *testing.T) {
	const rule, auth = "traefik.http.routers.web.rule", "traefik.http.middlewares.auth.basicauth.users"
	for _, c := range []struct {
		name         string
		labels, want map[string]string
	}{
		{"none", map[string]string{"team": "a"}, nil},
		{"a Traefik's", map[string]string{rule: "x"}, nil},
		{"a router", map[string]string{HTTPLabel: HTTPTraefik, rule: "x", "team": "a"}, map[string]string{rule: "x"}},
		{"switched on", map[string]string{HTTPLabel: HTTPTraefik, rule: "x", "traefik.enable": "true"}, map[string]string{rule: "x", "traefik.enable": "true"}},
		{"switched off", map[string]string{HTTPLabel: HTTPTraefik, rule: "x", "Traefik.Enable": "false"}, nil},
		{"for other services", map[string]string{HTTPLabel: HTTPTraefik, auth: "x"}, map[string]string{auth: "x"}},
		{"ours", map[string]string{HTTPLabel: "a.test", HTTPLabel + ".port": "80", rule: "x"}, map[string]string{HTTPLabel: "a.test", HTTPLabel + ".port": "80"}},
	} {
		got := HTTPLabels(c.labels)
		if !maps.Equal(got, c.want) {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
		}
		if routed := got[HTTPLabel] != "" || TraefikRoutes(got); routed != RoutesHTTP(c.labels) {
			t.Errorf("%s: the selected labels ask for other routes than all of them", c.name)
		}
	}
}
