package docker

import (
	"testing"

	"github.com/docker/docker/api/types/system"
)

func TestContainerdRoot(t *testing.T) {
	for config, want := range map[string]string{
		"":                                "/var/lib/containerd",
		"#root = '/old'\n":                "/var/lib/containerd",
		"[plugins.x]\n  root = '/plugin'": "/var/lib/containerd",
		"version = 3\nroot = '/mnt/a'\n":  "/mnt/a",
		`root="/mnt/b" # a second disk`:   "/mnt/b",
	} {
		if got := containerdRoot(config); got != want {
			t.Errorf("containerdRoot(%q) = %s, want %s", config, got, want)
		}
	}
}

func TestUsesSystemContainerd(t *testing.T) {
	snapshotter := [][2]string{{"driver-type", "io.containerd.snapshotter.v1"}}
	shared := &system.ContainerdInfo{Address: "/run/containerd/containerd.sock"}
	if !usesSystemContainerd(snapshotter, shared) {
		t.Error("the image store of the system's containerd is not watched")
	}
	if usesSystemContainerd(nil, shared) {
		t.Error("containerd's directory is watched although a graph driver has the images")
	}
	if usesSystemContainerd(snapshotter, &system.ContainerdInfo{Address: "/var/run/docker/containerd/containerd.sock"}) {
		t.Error("the system's directory is watched for the engine's own containerd")
	}
}
