package volumeapi_test

import (
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

// questions returns the texts of the questions in a dry run of the service shop_db.
func (w *world) questions(t *testing.T, id string, options ...option) (texts []string) {
	t.Helper()
	got, err := serviceapi.Preview(t.Context(), w.Control, []api.PreviewRequest{{ID: id, Spec: controltest.Spec("shop_db", options...)}})
	if err != nil || got[0].Refused != "" {
		t.Fatal(got, err)
	}
	for _, q := range got[0].Questions {
		texts = append(texts, q.Text)
	}
	return texts
}

func noHome(s *swarm.ServiceSpec) { s.Labels[api.NoHomeLabel] = "/data" }

func TestAddingNoHomeIsAQuestion(t *testing.T) {
	w, data := newWorld(t), shopMount(mount.TypeVolume, "data", "/data")
	s := w.Create(controltest.Spec("shop_db", data))
	w.follow()
	wantLine(t, "a volume", w.questions(t, s.ID, data, noHome), "stays in the volume data on node n1")
	wantLine(t, "an image's VOLUME", w.questions(t, s.ID, data, noHome, unmounted), "remove /data from the label")
	w.answers["node1"].Volumes["data"] = api.VolumeFacts{Exists: true}
	if got := w.questions(t, s.ID, data, noHome); got != nil {
		t.Errorf("an empty volume: %q", got)
	}
}

func TestRemovingNoHomeIsAQuestion(t *testing.T) {
	w, data := newWorld(t), shopMount(mount.TypeVolume, "data", "/data")
	s := w.Create(controltest.Spec("shop_db", data, noHome))
	w.Put(&api.Volume{Meta: api.Meta{ID: "v"}, Name: "data", Home: "node1", State: api.VolumeReady})
	task := &api.Task{Meta: api.Meta{ID: "t"}, ServiceID: s.ID, Revision: s.Revision, Slot: 1, NodeID: "node2"}
	task.Status.ContainerStatus = &swarm.ContainerStatus{ContainerID: "c"}
	w.Put(task)
	if got := w.questions(t, s.ID, data); got != nil {
		t.Errorf("nothing was written: %q", got)
	}
	w.answers["node2"].Volumes["data"] = api.VolumeFacts{Exists: true, HasData: true}
	wantLine(t, "written on another node", w.questions(t, s.ID, data), "--home n2 data")
}

func TestMissingExternalVolumeIsAQuestion(t *testing.T) {
	w, data := newWorld(t), shopMount(mount.TypeVolume, "data", "/data")
	external := func(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Mounts[0].VolumeOptions.Labels = nil }
	wantLine(t, "missing", w.questions(t, "", data, external), "external volume data was not found")
	if got := w.questions(t, "", data); got != nil {
		t.Errorf("the stack's own volume: %q", got)
	}
	w.answers["node3"].Volumes["data"] = api.VolumeFacts{Exists: true}
	if got := w.questions(t, "", data, external); got != nil {
		t.Errorf("an existing volume: %q", got)
	}
}

func TestReplacedVolumeHasANextStep(t *testing.T) {
	w := newWorld(t)
	s := w.Create(controltest.Spec("shop_db", shopMount(mount.TypeVolume, "old", "/data")))
	w.follow()
	wantLine(t, "renamed", w.questions(t, s.ID, shopMount(mount.TypeVolume, "new", "/data")), `"name: old"`)
}
