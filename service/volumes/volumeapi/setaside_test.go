package volumeapi_test

import (
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

func TestSetAsideDataIsListedAndRemoved(t *testing.T) {
	w := afterMove(t, "node1", "node2")
	name := api.AsideName("data", time.Now())
	for _, id := range []string{"node1", "node2"} {
		w.answers[id] = api.NodeVolumes{Aside: []string{name}, Volumes: map[string]api.VolumeFacts{name: {Exists: true, Bytes: new(uint64(7))}}}
		w.editVolume("data", func(v *api.Volume) { v.AddFormer(api.FormerHome{NodeID: id, Aside: name}) })
	}
	if trash := volumeapi.Trash(t.Context(), w.Control); len(trash) > 0 {
		t.Errorf("a script that empties the trash would delete %v", trash)
	}
	if all := volumeapi.AllTrash(t.Context(), w.Control); len(all) != 2 || *all[0].Bytes != 7 {
		t.Errorf("the list has %v, want the data of both nodes with its size", all)
	}
	hasError(t, volumeapi.Remove(t.Context(), w.Control, name, false), "--force deletes it on all")
	hasError(t, volumeapi.Remove(t.Context(), w.Control, name, true), "")
	if former := w.volume("data").Former; len(former) > 0 {
		t.Errorf("the volume still lists %v", former)
	}
}
