package stack

import (
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestDownKeepsAnImageVolumeWithTheMountAboveIt(t *testing.T) {
	own := func(labels map[string]string, driver *mount.Driver) mount.Mount {
		labels[api.StackLabel] = "shop"
		options := &mount.VolumeOptions{Labels: labels, DriverConfig: driver}
		return mount.Mount{Type: mount.TypeVolume, Source: "shop_pg", Target: "/pg", VolumeOptions: options}
	}
	bound := &mount.Driver{Name: "local", Options: map[string]string{"type": "none", "o": "bind", "device": "/srv/pg"}}
	for name, tt := range map[string]struct {
		other mount.Mount
		want  bool
	}{
		"a host path":                    {mount.Mount{Type: mount.TypeBind, Source: "/srv/pg", Target: "/pg"}, true},
		"an external volume":             {mount.Mount{Type: mount.TypeVolume, Source: "theirs", Target: "/pg"}, true},
		"a directory of the project":     {own(map[string]string{api.ProjectPathLabel: "./pg"}, nil), true},
		"a bound volume":                 {own(map[string]string{}, bound), true},
		"a volume of the project":        {own(map[string]string{}, nil), false},
		"an anonymous volume, elsewhere": {mount.Mount{Type: mount.TypeVolume, Target: "/cache"}, false},
	} {
		v := &projectVolumes{stack: "shop", own: map[string]bool{}, external: map[string]bool{}}
		v.addMounts(swarm.ServiceSpec{
			Annotations:  swarm.Annotations{Name: "shop_db"},
			TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Mounts: []mount.Mount{tt.other}}},
		})
		status := api.VolumeStatus{
			Labels:     map[string]string{api.ImageVolumeLabel: "true"},
			LastMounts: []api.LastMount{{Service: "shop_db", Target: "/pg/data"}},
		}
		if got := v.isBelowKeptData(status); got != tt.want {
			t.Errorf("%s: the volume is kept: %v, want %v", name, got, tt.want)
		}
	}
}
