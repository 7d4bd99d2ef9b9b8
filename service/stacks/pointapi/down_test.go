package pointapi

import (
	"slices"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/records/releases"
	"github.com/shoal-cluster/shoal/service/volumes"
)

func TestPointAfterDown(t *testing.T) {
	w := newWorld(t)
	w.service("shop", "pruned", "shop_unused")
	state := &releases.State{}
	for _, name := range []string{"shop_db", "shop_pruned"} {
		s, _ := w.View().Services.One(store.ByName, name)
		state.Services = append(state.Services, releases.Service{Name: name, Spec: s.Spec})
		if err := w.Store.Update(t.Context(), func(tx *store.Tx) error { return tx.Delete(api.KindService, s.ID) }); err != nil {
			t.Fatal(err)
		}
	}
	release, chunks, err := releases.New("shop", api.Release{Number: 2, Result: api.ReleaseSucceeded, TakenDown: true}, state)
	if err != nil {
		t.Fatal(err)
	}
	release.Down = []string{"shop_db"}
	w.Put(chunks[0])
	w.Put(release)
	chosen := chooseForStack(volumes.NewSurvey(w.View()), "shop", api.PointRequest{})
	if got := chosen.volumes.Names(); !slices.Equal(got, []string{"shop_data"}) {
		t.Errorf("the point has the volumes %q", got)
	}
}
