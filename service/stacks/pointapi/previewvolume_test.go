package pointapi

import (
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/volumes"
)

func TestPreviewGetsAHostPathOnlyAsABoundVolume(t *testing.T) {
	driver := &mount.Driver{Name: "local", Options: map[string]string{"type": "none", "o": "bind", "device": "/srv"}}
	for name, c := range map[string]struct {
		mount mount.Mount
		want  bool
	}{
		"bound volume":          {mount.Mount{Type: mount.TypeVolume, Source: "data", VolumeOptions: &mount.VolumeOptions{DriverConfig: driver}}, true},
		"volume with that name": {mount.Mount{Type: mount.TypeVolume, Source: "data"}, false},
		"bind mount below":      {mount.Mount{Type: mount.TypeBind, Source: "/srv/shop"}, false},
	} {
		c.mount.Target = "/data"
		service := &api.Service{}
		service.Spec.Labels = map[string]string{api.StackLabel: "shop"}
		service.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Mounts: []mount.Mount{c.mount}}
		use := &volumes.Use{Volume: &api.Volume{Name: "data", Type: api.DataHostPath, HostPath: "/srv"}, Users: []*api.Service{service}}
		if got := isVolumeOf(use, "shop"); got != c.want {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
