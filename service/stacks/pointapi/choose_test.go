package pointapi

import (
	"slices"
	"testing"

	"github.com/docker/docker/api/types/mount"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/volumes"
)

func TestPointHasTheVolumesOfSleepingReplicas(t *testing.T) {
	w := newWorld(t)
	spec := controltest.Spec("shop_web", controltest.InStack("shop"))
	spec.Labels[api.AutoscaleLabel] = "0-3"
	spec.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeVolume, Source: "shop_v2.{{.Task.Slot}}", Target: "/data"}}
	w.Put(&api.Service{Meta: api.Meta{ID: api.NewID()}, Spec: spec})
	for name, home := range map[string]string{"shop_v2.2": "node1", "shop_v2.3": "lost", "shop_v1.2": "node1"} {
		labels := map[string]string{api.StackLabel: "shop"}
		w.Put(&api.Volume{Meta: api.Meta{ID: api.NewID()}, Name: name, Labels: labels, State: api.VolumeReady, Home: home, Created: true})
	}
	chosen := chooseForStack(volumes.NewSurvey(w.View()), "shop", api.PointRequest{})
	if got := chosen.volumes.Names(); !slices.Equal(got, []string{"shop_data", "shop_v2.2"}) {
		t.Errorf("the point has the volumes %q", got)
	}
	if !slices.Equal(chosen.leftOut, []string{"volume shop_v2.3 (its node is not available)"}) {
		t.Errorf("the point leaves out %q", chosen.leftOut)
	}
}
