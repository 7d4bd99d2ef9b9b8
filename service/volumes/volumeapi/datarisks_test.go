package volumeapi_test

import (
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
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

func TestAddingNoHomeNamesItsEffect(t *testing.T) {
	w, data := newWorld(t), shopMount(mount.TypeVolume, "data", "/data")
	s := w.Create(controltest.Spec("shop_db", data))
	w.follow()
	if got := w.questions(t, s.ID, data, noHome); got != nil {
		t.Errorf("questions: %q", got)
	}
	next := controltest.Spec("shop_db", data, noHome)
	wantLine(t, "the warning", volumeapi.LostProtection(s.ID, &s.Spec, &next), "without the data at /data")
}

func dropping(list string) option {
	return func(s *swarm.ServiceSpec) { s.Labels[api.DroppedMountsLabel] = list }
}

func TestLabelDropsOnlyTheMountThatItNames(t *testing.T) {
	w, renamed := newWorld(t), shopMount(mount.TypeVolume, "shop_new", "/data")
	s := w.Create(controltest.Spec("shop_db", shopMount(mount.TypeVolume, "shop_old", "/data")))
	w.follow()
	check := func(id string) {
		t.Helper()
		wantLine(t, "other mounts", w.questions(t, id, renamed, dropping("older:/data,old:/data/x")), `"shoal.dropped-mounts=old:/data"`)
		if got := w.questions(t, id, renamed, dropping("cache:/cache, old:/data")); got != nil {
			t.Errorf("with the label: %q", got)
		}
	}
	check(s.ID)
	if err := serviceapi.Remove(t.Context(), w.Control, s.ID); err != nil {
		t.Fatal(err)
	}
	w.follow()
	check("")
}

func TestUpdateWithoutDataNeedsAnAnswer(t *testing.T) {
	old, renamed := shopMount(mount.TypeVolume, "old", "/data"), shopMount(mount.TypeVolume, "new", "/data")
	for name, c := range map[string]struct {
		// answered is nil for Docker's client.
		answered  api.Answered
		next      []option
		isRefused bool
	}{
		"no answer":       {answered: api.Answered{}, next: []option{renamed}, isRefused: true},
		"another answer":  {answered: api.Answered{"replace-data shop_db:/data:older"}, next: []option{renamed}, isRefused: true},
		"answered":        {answered: api.Answered{"replace-data shop_db:/data:old"}, next: []option{renamed}},
		"only removed":    {answered: api.Answered{}, next: []option{old, unmounted}},
		"Docker's client": {next: []option{renamed}},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t)
			s := w.Create(controltest.Spec("shop_db", old))
			w.follow()
			ctx := t.Context()
			if c.answered != nil {
				ctx = control.WithAnswered(ctx, c.answered)
			}
			s, _ = w.View().Services.Get(s.ID)
			err := serviceapi.Update(ctx, w.Control, s.ID, serviceapi.UpdateRequest{Version: s.Version, Spec: controltest.Spec("shop_db", c.next...)})
			now, _ := w.View().Services.Get(s.ID)
			if (api.ReasonOf(err).Code == api.ReasonUnanswered) != c.isRefused || (now.Revision == s.Revision) != c.isRefused {
				t.Fatalf("got %v, and the revision went from %s to %s", err, s.Revision, now.Revision)
			}
			if !c.isRefused {
				w.answers["node1"].Volumes["old"] = api.VolumeFacts{Exists: true}
				w.follow()
				now, _ = w.View().Services.Get(s.ID)
				if err := serviceapi.Update(ctx, w.Control, s.ID, serviceapi.UpdateRequest{Version: now.Version, Rollback: true}); err != nil {
					t.Errorf("the rollback: %v", err)
				}
			}
		})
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
