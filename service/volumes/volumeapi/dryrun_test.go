package volumeapi_test

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

func TestDryRunsChangeNothing(t *testing.T) {
	w := afterMove(t, "node1")
	at := time.Date(2026, 3, 2, 0, 0, 0, 0, time.UTC)
	aside := api.AsideName("data", at)
	w.editVolume("data", func(v *api.Volume) { v.Copies = []api.VolumeCopy{{NodeID: "node2", At: at}} })
	w.answers["node2"].Volumes["data"] = api.VolumeFacts{Replica: &api.ReplicaFacts{Complete: true}}
	w.answers["node1"].Volumes[aside] = api.VolumeFacts{Exists: true, HasData: true}
	before := w.volume("data").Version
	var got []api.VolumeReplacement
	collect := func(started api.Started, err error) {
		t.Helper()
		hasError(t, err, "")
		got = append(got, started.Replacements...)
	}
	ctx := t.Context()
	restore := api.BackupRequest{Force: true, DryRun: true}
	move := api.VolumeMove{Names: []string{"data"}, Force: true, DryRun: true}
	collect(volumeapi.Restore(ctx, w.Control, "data", restore))
	collect(volumeapi.FailOver(ctx, w.Control, move))
	collect(volumeapi.Undelete(ctx, w.Control, aside, api.Undelete{Force: true, DryRun: true}))
	want := []api.VolumeReplacement{
		{Volume: "data", With: "backup 1-node1 of 2026-03-01 00:00:00 UTC", OldNode: "n1"},
		{Volume: "data", With: "the volume replica of 2026-03-02 00:00:00 UTC", OldNode: "n1"},
		{Volume: "data", With: "the data of " + aside, OldNode: "n1"},
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("replacements (-want +got):\n%s", diff)
	}
	hasError(t, volumeapi.Update(ctx, w.Control, "data", api.VolumeChange{Home: "n3", Force: true, DryRun: true}), "")

	restore.Snapshot = "9-gone"
	_, err := volumeapi.Restore(ctx, w.Control, "data", restore)
	hasError(t, err, `no backup "9-gone"`)
	_, err = volumeapi.Move(ctx, w.Control, move)
	hasError(t, err, "has no dry run")
	_, err = volumeapi.BackUp(ctx, w.Control, "data", restore)
	hasError(t, err, "has no dry run")
	_, err = volumeapi.RemoveBackups(ctx, w.Control, "data", restore)
	hasError(t, err, "has no dry run")
	if v := w.volume("data"); v.Version != before || v.Operation != nil || v.Home != "node1" {
		t.Errorf("a dry run has changed the volume: %+v", v)
	}
}

func TestRemovedNodeKeepsNoData(t *testing.T) {
	w := afterMove(t, "node1")
	w.editVolume("data", func(v *api.Volume) {
		v.Home, v.Created = "removed", true
		v.Copies = []api.VolumeCopy{{NodeID: "node2", At: time.Date(2026, 3, 2, 0, 0, 0, 0, time.UTC)}}
	})
	w.answers["node2"].Volumes["data"] = api.VolumeFacts{Replica: &api.ReplicaFacts{Complete: true}}
	delete(w.answers["node1"].Volumes, "data")
	check := func(started api.Started, err error) {
		t.Helper()
		if err != nil || started.Replacements[0].OldNode != "" {
			t.Fatalf("%+v, %v", started, err)
		}
	}
	check(volumeapi.Restore(t.Context(), w.Control, "data", api.BackupRequest{Node: "n1", Force: true, DryRun: true}))
	check(volumeapi.FailOver(t.Context(), w.Control, api.VolumeMove{Names: []string{"data"}}))
	if notice := w.volume("data").Operation.Notice; strings.Contains(notice, "removed") {
		t.Errorf("the notice has the node's ID: %s", notice)
	}
}
