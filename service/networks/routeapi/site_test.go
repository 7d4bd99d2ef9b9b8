package routeapi_test

import (
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/networks/routeapi"
)

func setDomain(w *controltest.World, domain string) {
	cluster := api.Clone(w.View().Cluster())
	cluster.Spec.Labels = map[string]string{api.DomainLabel: domain}
	w.Put(cluster)
}

func TestAutoDomain(t *testing.T) {
	w := controltest.New(t)
	w.Upgraded("node1", true)
	setDomain(w, "apps.test")
	auto := controltest.InStack("Shop", api.HTTPLabel, "auto")
	web := w.Create(controltest.Spec("Shop_web", auto))
	if got := routeapi.HTTPRoutes(w.Control); len(got) != 1 || got[0].Rule != "Host(`shop-web.apps.test`)" {
		t.Errorf("the routes are %+v", got)
	}
	if private := w.Create(controltest.Spec("Shop_db", controltest.InStack("Shop"))); api.HTTPLabels(private.Spec.Labels) != nil {
		t.Errorf("a service that did not ask has the labels %v", private.Spec.Labels)
	}

	setDomain(w, "other.test")
	web = w.Change(web.ID, func(s *swarm.ServiceSpec) { delete(s.Labels, api.AutoDomainLabel) }) // as "docker stack deploy" does
	if got := web.Spec.Labels[api.AutoDomainLabel]; got != "shop-web.apps.test" {
		t.Errorf("an unrelated update has moved the service to %s", got)
	}
	web = w.Change(web.ID, func(s *swarm.ServiceSpec) { s.Labels[api.AutoDomainLabel] = "" })
	if got := web.Spec.Labels[api.AutoDomainLabel]; got != "shop-web.other.test" {
		t.Errorf("the new domain is %s", got)
	}
	web = w.Change(web.ID, func(s *swarm.ServiceSpec) { delete(s.Labels, api.HTTPLabel) })
	if api.HTTPLabels(web.Spec.Labels) != nil {
		t.Errorf("without a route, the labels are %v", web.Spec.Labels)
	}

	long := w.Create(controltest.Spec(strings.Repeat("x", 63), auto))
	if got := long.Spec.Labels[api.AutoDomainLabel]; got != long.Spec.Name+".other.test" {
		t.Errorf("the longest name gets the domain %s", got)
	}
}

func TestMaintenance(t *testing.T) {
	w := controltest.New(t)
	w.Upgraded("node1", true)
	web := w.Create(controltest.Spec("shop_web", controltest.InStack("shop", api.HTTPLabel, "shop.test")))
	w.Create(controltest.Spec("shop_db", controltest.InStack("shop")))
	blog := w.Create(controltest.Spec("blog_web", controltest.InStack("blog", api.HTTPLabel, "blog.test")))
	mode, shop := api.HTTPMaintenance{Message: "soon"}, w.LimitedTo("shop")
	controltest.WantError(t, routeapi.BeginMaintenance(t.Context(), shop, "blog", mode), errdefs.IsNotFound, "no such stack or service")
	controltest.WantError(t, routeapi.BeginMaintenance(t.Context(), shop, "shop_db", mode), errdefs.IsFailedPrecondition, "no HTTP routes")
	reader := w.WithToken(api.TokenRequest{Role: access.View})
	controltest.WantError(t, routeapi.BeginMaintenance(t.Context(), reader, "shop", mode), errdefs.IsPermissionDenied, "")

	if err := routeapi.BeginMaintenance(t.Context(), shop, "shop", mode); err != nil {
		t.Fatal(err)
	}
	if now := w.Service(web.ID); now.Revision != web.Revision || len(now.Rollouts) != len(web.Rollouts) {
		t.Error("maintenance mode has started an update")
	}
	web = w.Change(web.ID, controltest.Image("app:2"))
	added := w.Create(controltest.Spec("shop_api", controltest.InStack("shop", api.HTTPLabel, "api.test")))
	if web.Maintenance == nil || added.Maintenance == nil || w.Service(blog.ID).Maintenance != nil {
		t.Errorf("updated: %v, added: %v, other stack: %v", web.Maintenance, added.Maintenance, w.Service(blog.ID).Maintenance)
	}

	if err := routeapi.EndMaintenance(t.Context(), shop, "shop"); err != nil {
		t.Fatal(err)
	}
	for s := range w.View().Services.All() {
		if s.Maintenance != nil {
			t.Errorf("%s is still in maintenance mode", s.Spec.Name)
		}
	}
}

func TestSiteLabelsAreChecked(t *testing.T) {
	w := controltest.New(t)
	web := w.Create(controltest.Spec("shop_web", controltest.InStack("shop", api.HTTPLabel, "shop.test")))
	set := func(label, value string) error {
		return w.ChangeAs(w.Control, web.ID, func(s *swarm.ServiceSpec) { s.Labels[label] = value })
	}
	w.Upgraded("node1", true)
	controltest.WantError(t, set(api.ErrorPageLabel, "error.html"), errdefs.IsInvalidArgument, "no config with this name")
}
