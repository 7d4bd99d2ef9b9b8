package volumeapi_test

import (
	"slices"
	"strings"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/orchestrator"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
	"github.com/shoal-cluster/shoal/service/volumes/volumeapi"
)

const keptPath = "/data0/db"

var engineName = strings.Repeat("0f", 32)

func newCommand(s *swarm.ServiceSpec) { s.TaskTemplate.ContainerSpec.Args = []string{"new"} }

// reportKept stores a running task that has a volume at keptPath, and lets the leader adopt the volume.
func (w *world) reportKept(s *api.Service, volume string) *api.Service {
	w.Put(&api.Task{
		Meta: api.Meta{ID: api.NewID()}, ServiceID: s.ID, Revision: s.Revision, Slot: 1, NodeID: "node1", DesiredState: swarm.TaskStateRunning,
		Status:  swarm.TaskStatus{State: swarm.TaskStateRunning},
		Volumes: []api.TaskVolume{{Other: &api.TaskData{KeptVolumes: map[string]string{keptPath: volume}}}},
	})
	if err := w.Store.Update(w.T.Context(), func(tx *store.Tx) error { return volumeapi.AdoptKeptVolumes(tx, s.ID) }); err != nil {
		w.T.Fatal(err)
	}
	s, _ = w.View().Services.Get(s.ID)
	return s
}

func (w *world) keptSource(serviceID string) string {
	s, _ := w.View().Services.Get(serviceID)
	m, _ := api.MountAt(&s.Spec, keptPath)
	return m.Source
}

func TestKeptVolumeIsAdoptedInPlace(t *testing.T) {
	w := newWorld(t)
	before := w.Create(controltest.Spec("db", mounts("data", "shoal.copies=2", "shoal.backup.before=dump")))
	s := w.reportKept(before, engineName)
	r, _ := w.View().Revisions.Get(s.Revision)
	if m, _ := api.MountAt(&r.Spec, keptPath); s.Revision != before.Revision || m.Source != engineName {
		t.Fatalf("revision %d mounts %+v", r.Number, m)
	}
	if settings := w.volume(engineName).Settings(); settings.Copies != 2 || settings.Before != "" {
		t.Errorf("the volume has the settings %+v", settings)
	}
	if got := volumeapi.Unprotected(w.View()); len(got) > 0 {
		t.Errorf("unprotected: %+v", got)
	}
	if err := w.updateError(s, mounts("data", "shoal.copies=3", "shoal.backup.before=dump")); err != nil {
		t.Fatal(err)
	}
	if s, _ = w.View().Services.Get(s.ID); s.Revision != before.Revision || w.volume(engineName).Settings().Copies != 3 {
		t.Errorf("a new setting of the volume above has replaced the task, or was not inherited: %v", w.volume(engineName).Labels)
	}
}

func TestKeptVolumeStaysThroughUpdates(t *testing.T) {
	for name, c := range map[string]struct {
		next []option
		want string
	}{
		"another command": {[]option{mounts("data"), newCommand}, engineName},
		"another volume":  {[]option{mounts("other")}, ""},
		"disposable":      {[]option{mounts("data"), serviceLabel(api.NoHomeLabel, keptPath)}, ""},
		"a mount at the path": {[]option{mounts("data"), mounts("own"), func(s *swarm.ServiceSpec) {
			s.TaskTemplate.ContainerSpec.Mounts[1].Target = keptPath
		}}, "own"},
	} {
		w := newWorld(t)
		s := w.reportKept(w.Create(controltest.Spec("db", mounts("data"))), engineName)
		if err := w.updateError(s, c.next...); err != nil || w.keptSource(s.ID) != c.want {
			t.Errorf("%s: the service mounts %q, want %q; %v", name, w.keptSource(s.ID), c.want, err)
		}
	}
}

// TestRollbackWithKeptVolume checks that a new volume does not hide the data of an earlier image without the VOLUME, and
// that an adopted volume stays.
func TestRollbackWithKeptVolume(t *testing.T) {
	for reported, want := range map[string]string{"usual": "", engineName: engineName} {
		w := newWorld(t)
		s := w.Create(controltest.Spec("db", mounts("data")))
		if err := w.updateError(s, mounts("data"), newCommand); err != nil {
			t.Fatal(err)
		}
		s, _ = w.View().Services.Get(s.ID)
		s = w.reportKept(s, reported)
		if w.keptSource(s.ID) == "" {
			t.Fatal("the volume was not adopted")
		}
		err := serviceapi.Update(t.Context(), w.Control, s.ID, serviceapi.UpdateRequest{Version: s.Version, Rollback: true})
		if err != nil || w.keptSource(s.ID) != want {
			t.Errorf("the service mounts %q, want %q; %v", w.keptSource(s.ID), want, err)
		}
	}
}

func TestNewServiceFindsKeptVolume(t *testing.T) {
	w := newWorld(t)
	old := w.reportKept(w.Create(controltest.Spec("db", mounts("data"))), engineName)
	w.editVolume(engineName, func(v *api.Volume) { v.LastMounts = []api.LastMount{{Service: "db", Target: keptPath}} })
	if err := w.Store.Update(t.Context(), func(tx *store.Tx) error { return tx.Delete(api.KindService, old.ID) }); err != nil {
		t.Fatal(err)
	}
	for volume, want := range map[string]string{"data": engineName, "other": ""} {
		if got := w.keptSource(w.Create(controltest.Spec("with-"+volume, mounts(volume))).ID); got != want {
			t.Errorf("below volume %s, the service mounts %q, want %q", volume, got, want)
		}
	}
}

func TestUpdateThatCannotKeepDataIsRefused(t *testing.T) {
	w := newWorld(t)
	s := w.Create(controltest.Spec("db", mounts("data")))
	w.Upgraded("node2", false)
	w.runTask(s, "node2", api.ImageVolume{Path: keptPath, Mount: "data"})
	err := w.updateError(s, mounts("data"), newCommand)
	controltest.WantError(t, err, errdefs.IsFailedPrecondition, "without its data at "+keptPath)
	if err := w.updateError(s, mounts("data")); err != nil {
		t.Errorf("an update that replaces no task: %v", err)
	}
	s, _ = w.View().Services.Get(s.ID)
	if err := w.updateError(s, mounts("data"), newCommand, serviceLabel(api.NoHomeLabel, keptPath)); err != nil {
		t.Errorf("an update that calls the data disposable: %v", err)
	}
}

func TestNewVolumeDoesNotReplaceUnreportedData(t *testing.T) {
	inProject := serviceLabel(api.ComposeLabel, "true")
	withVolume := func(s *swarm.ServiceSpec) {
		c := s.TaskTemplate.ContainerSpec
		c.Mounts = append(c.Mounts, api.ImageVolumeMount(s, keptPath))
	}
	for _, isUpgraded := range []bool{false, true} {
		w := newWorld(t)
		s := w.Create(controltest.Spec("db", inProject))
		w.Upgraded("node2", isUpgraded)
		w.runTask(s, "node2")
		if err := w.updateError(s, inProject, withVolume); isUpgraded && err != nil || !isUpgraded && !errdefs.IsFailedPrecondition(err) {
			t.Errorf("if the upgrade of the node is %t: %v", isUpgraded, err)
		}
	}
}

func TestSidecarOfAutoscaledServiceIsNotPinned(t *testing.T) {
	for limits, isKept := range map[string]bool{"": true, "1-3": false} {
		w := newWorld(t)
		owner := api.Clone(w.Create(controltest.Spec("web")))
		if limits != "" {
			owner.Spec.Labels = map[string]string{api.AutoscaleLabel: limits}
			w.Put(owner)
		}
		s := w.Create(controltest.Spec("agent", mounts("data"), binds("/srv/agent"), serviceLabel(api.SidecarOfLabel, "web")))
		requestsHome := func(m api.VolumeMount) bool {
			return m.Type == api.DataHostPath && orchestrator.RequestsHome(w.View(), s, m)
		}
		if got := slices.ContainsFunc(api.DataMounts(s, &s.Spec, 1), requestsHome); got != isKept {
			t.Errorf("with the limits %q, the request for a home node is %t", limits, got)
		}
		if got := w.keptSource(w.reportKept(s, engineName).ID); (got != "") != isKept {
			t.Errorf("with the limits %q, the sidecar mounts %q", limits, got)
		}
	}
}
