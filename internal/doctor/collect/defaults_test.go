package collect

import (
	"slices"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/audit"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
)

func TestNewClusterHasTheDefaults(t *testing.T) {
	if got := differences(controltest.New(t).Store.View()); len(got) > 0 {
		t.Errorf("a new cluster differs from itself: %+v", got)
	}
}

func TestPortsThatAreClosedOnIPv6(t *testing.T) {
	w := controltest.New(t)
	w.Put(&api.Node{Meta: api.Meta{ID: "node2"}, Features: []api.Feature{api.FeatureIPv6}})
	got := differences(w.Store.View())
	if len(got) != 1 || got[0].Command != "shoal network update --ipv6 ingress" {
		t.Errorf("got %+v, want the command that opens the ports", got)
	}
}

func TestDifferencesOfAnOldCluster(t *testing.T) {
	for name, c := range map[string]struct {
		labels       map[string]string
		unsafe, rest []string
	}{
		"nothing chosen": {
			unsafe: []string{"home nodes", "audit log"},
			rest:   []string{"unused images", "Traefik labels", "reverse proxy"},
		},
		"protections declined": {
			labels: map[string]string{api.VolumeHomesLabel: "false", audit.LabelKeep: "0"},
			rest:   []string{"unused images", "Traefik labels", "reverse proxy"},
		},
		"defaults adopted": {
			labels: map[string]string{
				api.VolumeHomesLabel: "true", audit.LabelKeep: "90d", api.ImageGCLabel: "85%", api.PrivateSourceLabel: "false",
			},
			rest: []string{"Traefik labels"},
		},
	} {
		t.Run(name, func(t *testing.T) {
			old := &api.Cluster{Meta: api.Meta{ID: "c"}, PrivateSource: new(true)}
			old.Spec.Labels = c.labels
			s := store.New()
			if err := s.Update(t.Context(), func(tx *store.Tx) error { return tx.Put(old) }); err != nil {
				t.Fatal(err)
			}
			var unsafe, rest []string
			for _, d := range differences(s.View()) {
				if d.IsUnsafe {
					unsafe = append(unsafe, d.Setting)
				} else {
					rest = append(rest, d.Setting)
				}
			}
			if !slices.Equal(unsafe, c.unsafe) || !slices.Equal(rest, c.rest) {
				t.Errorf("got the warnings %q and the notes %q, want %q and %q", unsafe, rest, c.unsafe, c.rest)
			}
		})
	}
}
