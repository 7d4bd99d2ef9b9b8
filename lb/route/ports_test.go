package route

import (
	"fmt"
	"strings"
	"testing"
)

func TestOwnPorts(t *testing.T) {
	const (
		router = "traefik.http.routers.a.rule=Host(`www.a.test`);traefik.http.services.a.loadbalancer.server.port=9999;"
		uses   = router + "traefik.http.routers.a.middlewares=m;traefik.http.middlewares.m."
	)
	for name, c := range map[string]struct{ labels, want string }{
		"no routes":        {"shoal.http.port=80", "[]"},
		"the exposed port": {"shoal.http=a.test", "[0]"},
		"several ports":    {"shoal.http=a.test, a.test/api to port 9000;shoal.http.port=80", "[80 9000]"},
		"Traefik":          {router, "[9999]"},
		"redirects all":    {uses + `redirectregex.regex=^https?://www\.(.*);traefik.http.middlewares.m.redirectregex.replacement=https://$1`, "[]"},
		"redirects a path": {uses + `redirectregex.regex=/old$;traefik.http.middlewares.m.redirectregex.replacement=/new`, "[9999]"},
		"only to HTTPS":    {uses + "redirectscheme.scheme=https;traefik.http.routers.a.entrypoints=web", "[]"},
		"serves HTTPS":     {uses + "redirectscheme.scheme=https;traefik.http.routers.a.tls=true", "[9999]"},
		"noop":             {uses + "redirectscheme.scheme=https;traefik.http.routers.a.service=noop@internal", "[]"},
		"unknown so far":   {router + "traefik.http.routers.a.middlewares=elsewhere", "[]"},
	} {
		labels := map[string]string{}
		for pair := range strings.SplitSeq(strings.TrimSuffix(c.labels, ";"), ";") {
			label, value, _ := strings.Cut(pair, "=")
			labels[label] = value
		}
		if got := fmt.Sprint(OwnPorts(labels, "web")); got != c.want {
			t.Errorf("%s: ports %s, want %s", name, got, c.want)
		}
	}
}
