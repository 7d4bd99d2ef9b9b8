package routeapi_test

import (
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/networks/routeapi"
)

func TestUnreadLabelWarnings(t *testing.T) {
	w := controltest.New(t)
	s := &api.Service{Spec: controltest.Spec("web")}
	s.Spec.Labels = map[string]string{"traefik.enable": "true"}
	for chosen, want := range map[string]int{"": 1, "false": 0, "true": 0} {
		cluster := api.Clone(w.View().Cluster())
		cluster.TraefikLabels = false
		cluster.Spec.Labels = map[string]string{control.TraefikLabels: chosen}
		w.Put(cluster)
		if got := routeapi.UnreadLabelWarnings(w.View(), s); len(got) != want {
			t.Errorf("with the setting %q: %q", chosen, got)
		}
	}
}
