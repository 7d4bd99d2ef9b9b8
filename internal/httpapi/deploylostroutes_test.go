package httpapi

import (
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/service/compose"
	"github.com/shoal-cluster/shoal/service/deploy"
)

func TestUnusableLabelMustNotRemoveARoute(t *testing.T) {
	p := newComposeProject(t)
	web := func(labels string) string {
		return "web: {image: web, deploy: {labels: {shoal.http: traefik, traefik.http.services.web.loadbalancer.server.port: '80', " + labels + "}}}"
	}
	rule := func(router, rule string) string { return "traefik.http.routers." + router + ".rule: '" + rule + "', " }
	working := rule("a", "Host(`a.test`)")
	p.up(web(working + rule("foreign", "Unknown(`x`)")))
	for labels, refused := range map[string]bool{
		rule("a", "Hots(`a.test`)"):                               true,
		rule("renamed", "Hots(`a.test`)"):                         true,
		working + "traefik.http.routers.a.middlewares: missing":   true,
		working + rule("b", "Hots(`b.test`)"):                     false,
		rule("a", "Host(`c.test`)") + rule("b", "Hots(`b.test`)"): false,
		rule("foreign", "Unknown(`x`)"):                           false,
	} {
		for _, semantics := range []compose.Semantics{compose.ComposeSemantics, compose.SwarmSemantics} {
			file := strings.NewReader("services: {" + web(labels) + "}")
			project, err := compose.Load(t.Context(), compose.Input{Name: "app", Semantics: semantics, Files: []string{"-"}, Stdin: file, Dir: t.TempDir()})
			if err != nil {
				t.Fatal(err)
			}
			stack, err := project.Stack("app")
			if err != nil {
				t.Fatal(err)
			}
			plan, err := deploy.Deployer{Cluster: client.NewUnix(p.socket)}.Plan(t.Context(), stack, deploy.Options{})
			if err != nil {
				t.Fatal(err)
			}
			if err := plan.Refused(); (err != nil) != (refused && semantics == compose.ComposeSemantics) {
				t.Errorf("%s, semantics %v: %v", labels, semantics, err)
			}
		}
	}
}
