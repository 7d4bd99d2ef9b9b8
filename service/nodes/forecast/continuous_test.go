package forecast_test

import (
	"cmp"
	"strings"
	"testing"
	"time"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/volumes"
)

func TestContinuousBackupLimitsTheLoss(t *testing.T) {
	w := newWorld(t, 1, 1)
	w.run("shop_db", on(1), func(s *swarm.ServiceSpec) {
		s.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeVolume, Source: "data", Target: "/data"}}
	})
	u := volumes.NewSurvey(w.View()).Volume("data")
	u.Follow()
	v := api.Clone(u.Volume)
	v.ID, v.State, v.Home, v.Created = cmp.Or(v.ID, api.NewID()), api.VolumeReady, "node1", true
	w.Put(v)
	requireText := func(want string) {
		t.Helper()
		if got := w.predict(w.Control, "shop", time.Hour)[0].Text; !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
	requireText("volume data would lose all data that is not in a backup")

	now := w.Control.Now()
	status := &api.ContinuousStatus{CheckedAt: now.Add(-50 * time.Second), Timeline: api.Timeline{Since: now.Add(-time.Hour), Until: now}}
	w.Put(&api.FullBackupTarget{Meta: api.Meta{ID: api.NewID()}, Continuous: status})
	requireText("volume data would need a restore from the continuous backup, and lose up to 15 s of writes")
}
