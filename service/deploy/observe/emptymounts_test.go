package observe

import (
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/service/compose"
)

func TestEmptyMountBelowImageVolume(t *testing.T) {
	const empty, filled, unknown = `{"Bytes":0}`, `{"Bytes":9}`, `{}`
	for name, tt := range map[string]struct {
		target, own, image string
		warns              bool
	}{
		"the data is above the mount": {"/db/data", empty, filled, true},
		"the mount is used":           {"/db/data", filled, filled, false},
		"nothing is written yet":      {"/db/data", empty, empty, false},
		"the size is unknown":         {"/db/data", unknown, filled, false},
		"the mount is somewhere else": {"/dumps", empty, filled, false},
	} {
		s := compose.Service{Spec: swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{
			Mounts: []mount.Mount{{Type: mount.TypeVolume, Source: "data", Target: tt.target}},
		}}}}
		s.KeepImageVolumes([]string{"/db"})
		s.Spec.TaskTemplate.ContainerSpec.Mounts[1].Source = "image"
		cluster := fakeCluster{volumes: map[string]string{"data": tt.own, "image": tt.image}}
		if got := emptyMountWarnings(t.Context(), cluster, swarm.Service{Spec: s.Spec}); (len(got) > 0) != tt.warns {
			t.Errorf("%s: %q", name, got)
		}
	}
}
