package compose

import (
	"slices"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestBeforeSeesImageVolumeBelowNamedVolume(t *testing.T) {
	for replicas, nested := range map[uint64]string{1: api.AnonymousVolumeName("db", "/db/tables", "1"), 2: ""} {
		var s Service
		s.Spec.Name = "db"
		s.Spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: &replicas}
		s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Mounts: []mount.Mount{{Type: mount.TypeVolume, Source: "data", Target: "/db"}}}
		s.KeepImageVolumes([]string{"/db/tables", "/cache"})
		var got []string
		for _, m := range WithVolumesForBefore(s.Spec).TaskTemplate.ContainerSpec.Mounts {
			got = append(got, m.Source)
		}
		if want := []string{"data", nested, ""}; !slices.Equal(got, want) {
			t.Errorf("with %d replicas, the command mounts %q, want %q", replicas, got, want)
		}
	}
}
