package docker

import (
	"testing"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/mount"
	"github.com/google/go-cmp/cmp"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestLegacyMounts(t *testing.T) {
	plain := mount.Mount{Type: mount.TypeBind, Source: "/srv", Target: "/srv"}
	host := &container.HostConfig{Mounts: []mount.Mount{
		plain,
		{Type: mount.TypeBind, Source: "/new", Target: "/data", ReadOnly: true, BindOptions: &mount.BindOptions{CreateMountpoint: true}},
		{Type: mount.TypeTmpfs, Target: "/run", TmpfsOptions: &mount.TmpfsOptions{SizeBytes: 4096, Mode: 0o1777, Options: [][]string{{"exec"}}}},
	}}
	want := &container.HostConfig{
		Mounts: []mount.Mount{plain},
		Binds:  []string{"/new:/data:ro"},
		Tmpfs:  map[string]string{"/run": "rw,size=4096,mode=1777,exec"},
	}
	if diff := cmp.Diff(want, withLegacyMounts(host, "1.41")); diff != "" {
		t.Errorf("older engine (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff(host, withLegacyMounts(host, tmpfsOptions)); diff != "" {
		t.Errorf("newer engine (-want +got):\n%s", diff)
	}
}

func TestNamespaces(t *testing.T) {
	settings, err := api.ReadSettings(map[string]string{api.HostNamespacesLabel: "pid, ipc", api.NetworkModeLabel: "none"})
	if err != nil {
		t.Fatal(err)
	}
	c := &compiled{host: &container.HostConfig{}}
	if err := c.setNamespaces(settings); err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(&container.HostConfig{PidMode: "host", IpcMode: "host", NetworkMode: "none"}, c.host); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
	c.networks = []attachment{{name: "back"}}
	if c.setNamespaces(settings) == nil {
		t.Error("a task without a network was attached to one")
	}
}
