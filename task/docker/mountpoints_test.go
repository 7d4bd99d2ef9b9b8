package docker

import (
	"slices"
	"testing"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestImageVolumes(t *testing.T) {
	const declared = "/db/data"
	above := mount.Mount{Type: mount.TypeVolume, Source: "data", Target: "/db/"}
	for name, c := range map[string]struct {
		mounts []mount.Mount
		want   string
	}{
		"below a volume":      {[]mount.Mount{above}, "data"},
		"below a bind mount":  {[]mount.Mount{{Type: mount.TypeBind, Source: "/srv", Target: "/db"}}, "/srv"},
		"mounted at the path": {[]mount.Mount{above, {Type: mount.TypeVolume, Source: "inner", Target: declared}}, ""},
		"anonymous by intent": {[]mount.Mount{above, {Type: mount.TypeVolume, Target: declared}}, ""},
		"read-only":           {[]mount.Mount{{Type: mount.TypeVolume, Source: "data", Target: "/db", ReadOnly: true}}, ""},
		"similar path":        {[]mount.Mount{{Type: mount.TypeVolume, Source: "data", Target: "/db/dat"}}, ""},
		"no mounts":           {nil, ""},
	} {
		in := &container.InspectResponse{
			ContainerJSONBase: &container.ContainerJSONBase{HostConfig: &container.HostConfig{Mounts: c.mounts}},
			Mounts:            []container.MountPoint{{Type: mount.TypeVolume, Name: "0123", Destination: declared, RW: true}},
		}
		var want []api.ImageVolume
		if c.want != "" {
			want = []api.ImageVolume{{Path: declared, Mount: c.want}}
		}
		if got := observed(in); !slices.Equal(got.ImageVolumes, want) || !slices.Equal(got.Writes, []string{"0123"}) {
			t.Errorf("%s: %+v, writes %q", name, got.ImageVolumes, got.Writes)
		}
	}
}
