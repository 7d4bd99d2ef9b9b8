package router

import (
	"net/http"
	"net/netip"
	"slices"
	"testing"

	"github.com/shoal-cluster/shoal/lb"
	"github.com/shoal-cluster/shoal/lb/route"
)

// TestPreviewsAreNotIndexed checks the responses of tasks and of the proxy itself, and that no label removes the header.
func TestPreviewsAreNotIndexed(t *testing.T) {
	const removes = "traefik.http.middlewares.open.headers.customresponseheaders.X-Robots-Tag"
	site := task(t, says("page"))
	port := netip.MustParseAddrPort(site).Port()
	for name, tt := range map[string]struct {
		labels    map[string]string
		isPreview bool
		status    int
		want      []string
	}{
		"production": {status: http.StatusOK},
		"preview":    {isPreview: true, status: http.StatusOK, want: []string{"noindex"}},
		"refused": {
			labels:    map[string]string{"traefik.http.middlewares.open.ipallowlist.sourcerange": "192.0.2.0/24"},
			isPreview: true, status: http.StatusForbidden, want: []string{"noindex"},
		},
		"removed by a label": {labels: map[string]string{removes: ""}, isPreview: true, status: http.StatusOK, want: []string{"noindex"}},
	} {
		e := newEdgeWith(t, func(h *handler) { h.tables.compile = compileRoutes() }, route.Route{})
		s := serviceOf(t, site)
		s.IsPreview, s.Backends[0].Port = tt.isPreview, port
		s.Labels = map[string]string{"shoal.http": "traefik", "traefik.http.routers.web.rule": "Host(`web.test`)", "traefik.http.routers.web.entrypoints": "web"}
		for label, value := range tt.labels {
			s.Labels[label], s.Labels["traefik.http.routers.web.middlewares"] = value, "open"
		}
		retire(e.tables.update(update{All: true, Set: []lb.HTTPService{s}}))
		if got := e.want(t, tt.status, "", "GET", "/", "").Header.Values("X-Robots-Tag"); !slices.Equal(got, tt.want) {
			t.Errorf("%s: X-Robots-Tag is %q, want %q", name, got, tt.want)
		}
	}
}
