package alert

import (
	"slices"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

func TestHungMount(t *testing.T) {
	n := &api.Node{Meta: api.Meta{ID: "n1"}, Features: api.Features(), HungMounts: []string{"data"}}
	n.Status.State, n.Description.Hostname = swarm.NodeStateReady, "h1"
	s := store.New()
	for _, o := range []api.Object{n, &api.Volume{Meta: api.Meta{ID: "v1"}, Name: "data", Home: "n1", State: api.VolumeReady}} {
		if err := s.Update(t.Context(), func(tx *store.Tx) error { return tx.Put(o) }); err != nil {
			t.Fatal(err)
		}
	}
	if state := volumeapi.In(s.View())[0].State; state != api.VolumeStateHung {
		t.Errorf("the volume is %s", state)
	}
	all := conditions(facts{view: s.View(), now: time.Now()})
	if !slices.ContainsFunc(all, func(c condition) bool {
		return c.Summary == "the file system of volume data on node h1 does not respond"
	}) {
		t.Errorf("the conditions are %+v", all)
	}
}
