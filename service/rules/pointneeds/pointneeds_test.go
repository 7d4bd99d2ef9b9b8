package pointneeds

import (
	"maps"
	"slices"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func specWith(mounts ...mount.Mount) *swarm.ServiceSpec {
	spec := &swarm.ServiceSpec{TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{Mounts: mounts}}}
	spec.Name = "shop_web"
	spec.Labels = map[string]string{api.StackLabel: "shop", api.NoHomeLabel: "/cache"}
	return spec
}

func bind(source, target string) mount.Mount {
	return mount.Mount{Type: mount.TypeBind, Source: source, Target: target}
}

func volume(target string, labels, options map[string]string) mount.Mount {
	o := &mount.VolumeOptions{Labels: labels, DriverConfig: &mount.Driver{Options: options}}
	return mount.Mount{Type: mount.TypeVolume, Source: "shop_data", Target: target, VolumeOptions: o}
}

func TestNeedOfAMount(t *testing.T) {
	readOnly := bind("/srv/db", "/db")
	readOnly.ReadOnly = true
	never := map[string]string{api.RestorePointsLabel: "never"}
	nfs := map[string]string{"type": "nfs", "device": ":/export"}
	for name, c := range map[string]struct {
		mount mount.Mount
		want  api.PointNeed
	}{
		"a volume":                 {volume("/data", nil, nil), api.NeedRequired},
		"a network share":          {volume("/data", nil, nfs), api.NeedRequired},
		"a host path":              {bind("/srv/db/", "/db"), api.NeedRequired},
		"a directory below /etc":   {bind("/etc/gitlab", "/etc/gitlab"), api.NeedRequired},
		"a home directory":         {bind("/home/ann", "/data"), api.NeedRequired},
		"a read-only mount":        {readOnly, api.NeedUnwritten},
		"a marked volume":          {volume("/data", never, nfs), api.NeedExcluded},
		"a mount without home":     {bind("/srv/cache", "/cache"), api.NeedExcluded},
		"a volume in memory":       {volume("/data", nil, map[string]string{"type": "tmpfs"}), api.NeedExcluded},
		"logs in a host path":      {bind("/srv/logs", "/var/log/nginx"), api.NeedExcluded},
		"the logs of the host":     {bind("/var/log/shop", "/logs"), api.NeedExcluded},
		"the root directory":       {bind("/", "/host"), api.NeedExcluded},
		"the settings of the host": {bind("/etc", "/host/etc"), api.NeedExcluded},
		"the socket of Docker":     {bind("/var/run/docker.sock", "/docker"), api.NeedExcluded},
		"logs in a volume":         {volume("/var/log/mysql", nil, nil), api.NeedOptional},
		"sockets in a volume":      {volume("/run/php", nil, nil), api.NeedOptional},
	} {
		data := Stack{}
		data.Add("", specWith(c.mount))
		if got := slices.Collect(maps.Values(data.Needs())); !slices.Equal(got, []api.PointNeed{c.want}) {
			t.Errorf("%s has the needs %v, want %v", name, got, c.want)
		}
	}
}

func TestHighestNeedApplies(t *testing.T) {
	data := Stack{}
	data.Add("", specWith(bind("/srv/db", "/db")))
	data.Add("", specWith(bind("/srv/db", "/cache")))
	got := data[api.HostPathName("shop", "/srv/db")]
	if got.Need != api.NeedRequired || !slices.Equal(got.Mounts, []Mount{{Service: "shop_web", Target: "/db"}}) {
		t.Errorf("got %+v", got)
	}
}

// TestHostPathOfStackMayHaveNoRecord covers the host's own directories and imported clusters, where even a service with one
// replica writes a host path without a home node.
func TestHostPathOfStackMayHaveNoRecord(t *testing.T) {
	spec := specWith(bind("/etc/gitlab", "/etc/gitlab"))
	spec.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64(1))}
	data := Stack{}
	data.Add("", spec)
	if got := data[api.HostPathName("shop", "/etc/gitlab")]; !got.IsHomeless {
		t.Errorf("got %+v", got)
	}
}
