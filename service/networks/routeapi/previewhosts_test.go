package routeapi_test

import (
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/networks/routeapi"
)

func TestHostsOfPreviewsAreMarked(t *testing.T) {
	w := controltest.New(t)
	hosts := map[string]string{"shop": "shop.test", "shop--pr": "pr.shop.test", "blog--eu": "blog.test"}
	for stack, host := range hosts {
		w.Create(controltest.Spec(stack+"_web", withLabels(map[string]string{
			api.StackLabel: stack, "traefik.http.routers." + stack + ".rule": "Host(`" + host + "`)",
		})))
	}
	w.Put(&api.StackPreview{Meta: api.Meta{ID: "preview"}, Stack: "shop--pr", Of: "shop"})
	wanted := routeapi.WantedCertificates(w.View())
	for stack, host := range hosts {
		if got, ok := wanted[host]; !ok || got.Preview != (stack == "shop--pr") {
			t.Errorf("%s: %+v, %v", host, got, ok)
		}
	}
}
