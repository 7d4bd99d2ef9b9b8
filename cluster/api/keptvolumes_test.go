package api

import (
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"
)

func TestMountToKeep(t *testing.T) {
	volume := func(source string) mount.Mount {
		return mount.Mount{Type: mount.TypeVolume, Source: source, Target: "/db/"}
	}
	homeless := volume("data")
	homeless.VolumeOptions = &mount.VolumeOptions{Labels: map[string]string{HomeLabel: "false"}}
	suffix := nameSuffix("/tables")
	for name, c := range map[string]struct {
		above    mount.Mount
		replicas uint64
		labels   map[string]string
		want     string
	}{
		"below a volume":     {volume("data"), 1, nil, "data" + suffix},
		"below a host path":  {mount.Mount{Type: mount.TypeBind, Source: "/srv/db", Target: "/db"}, 1, nil, "db" + nameSuffix("/srv/db/tables")},
		"below a slot":       {volume("data" + EverySlot), 3, nil, "data" + EverySlot + suffix},
		"in a preview":       {volume("data" + PreviewVolumeSuffix), 1, nil, "data" + suffix + PreviewVolumeSuffix},
		"sleeps":             {volume("data"), 0, map[string]string{AutoscaleLabel: "0-1"}, "data" + suffix},
		"in a project":       {mount.Mount{}, 3, map[string]string{ComposeLabel: "true"}, AnonymousVolumeName("db", "/db/tables", EverySlot)},
		"below nothing":      {mount.Mount{}, 1, nil, ""},
		"below anonymous":    {volume(""), 1, nil, ""},
		"several replicas":   {volume("data"), 2, nil, ""},
		"scales":             {volume("data"), 1, map[string]string{AutoscaleLabel: "1-11"}, ""},
		"disposable":         {volume("data"), 1, map[string]string{NoHomeLabel: "/db/tables"}, ""},
		"disposable above":   {volume("data"), 1, map[string]string{NoHomeLabel: "/db"}, ""},
		"separate each node": {homeless, 1, nil, ""},
	} {
		spec := &swarm.ServiceSpec{Annotations: swarm.Annotations{Name: "db", Labels: c.labels}}
		spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: &c.replicas}
		spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Mounts: []mount.Mount{c.above}}
		if m, ok := MountToKeep(spec, "/db/tables"); ok != (c.want != "") || ok && m.Source != c.want {
			t.Errorf("%s: got %q and %t, want %q", name, m.Source, ok, c.want)
		}
	}
}
