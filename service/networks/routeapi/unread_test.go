package routeapi_test

import (
	"testing"

	"shoal/cluster/api"
	"shoal/internal/test/controltest"
	"shoal/service/control"
	"shoal/service/networks/routeapi"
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
