package docker

import (
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/api/types/volume"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// testOtherVolumeOptions checks that a volume that already exists on the node with different options is used
// unchanged, and that the task shows a warning.
func testOtherVolumeOptions(t *testing.T, b *bench) {
	c, err := b.Conn.engine(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	name := "data-" + b.cluster
	if _, err := c.VolumeCreate(t.Context(), volume.CreateOptions{Name: name}); err != nil {
		t.Fatal(err)
	}
	w, _ := b.work(t, t.TempDir())
	for options, want := range map[string]string{
		"tmpfs": "volume " + name + " already exists on this node with other options (device, type): it is used unchanged; remove it on this node to apply the new options",
		"":      "",
	} {
		s, a := b.state("exec busybox sleep 1000", func(s *swarm.ServiceSpec, _ *api.Task) {
			driver := &mount.Driver{Name: "local"}
			if options != "" {
				driver.Options = map[string]string{"type": options, "device": options}
			}
			s.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{
				Type: mount.TypeVolume, Source: name, Target: "/data", VolumeOptions: &mount.VolumeOptions{DriverConfig: driver},
			}}
		})
		w.Set(s)
		if got := api.Warning(b.await(t, a.Task.ID, swarm.TaskStateRunning)); got != want {
			t.Errorf("options %q: warning %q, want %q", options, got, want)
		}
	}
}

// testNewOptionsOfTmpfs checks that a task gets the options that it asks for, although the volume exists with others.
func testNewOptionsOfTmpfs(t *testing.T, b *bench) {
	c, err := b.Conn.engine(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	name := "memory-" + b.cluster
	sized := func(size string) map[string]string {
		return map[string]string{"type": "tmpfs", "device": "tmpfs", "o": "size=" + size}
	}
	if _, err := c.VolumeCreate(t.Context(), volume.CreateOptions{Name: name, DriverOpts: sized("1m")}); err != nil {
		t.Fatal(err)
	}
	sourceFor := func(size string) string {
		options := &mount.VolumeOptions{DriverConfig: &mount.Driver{Options: sized(size)}}
		mounts, err := applyVolumeOptions(t.Context(), c, []mount.Mount{{Type: mount.TypeVolume, Source: name, VolumeOptions: options}})
		if err != nil {
			t.Fatal(err)
		}
		return mounts[0].Source
	}
	larger := sourceFor("8m")
	if sourceFor("1m") != name || larger == name || sourceFor("8m") != larger || sourceFor("9m") == larger {
		t.Errorf("the volumes are %s for the present options, and %s and %s for others", sourceFor("1m"), larger, sourceFor("9m"))
	}
	if _, err := c.VolumeCreate(t.Context(), volume.CreateOptions{Name: larger, DriverOpts: sized("8m")}); err != nil {
		t.Fatal(err)
	}
	for source, size := range map[string]string{name: "1m", larger: "8m"} {
		options := &mount.VolumeOptions{DriverConfig: &mount.Driver{Options: sized(size)}}
		removeOptionVolumes(t.Context(), c, []mount.Mount{{Type: mount.TypeVolume, Source: source, VolumeOptions: options}})
		if _, err := c.VolumeInspect(t.Context(), source); (err == nil) != (source == name) {
			t.Errorf("volume %s after its container was removed: %v", source, err)
		}
	}
}

// testVolumesInScope checks that a service that is limited to its stack can mount only that stack's volumes,
// even if the other stack has been removed and only its volume data remains.
func testVolumesInScope(t *testing.T, b *bench) {
	c, err := b.Conn.engine(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	name := func(s string) string { return "shop_" + s + "-" + b.cluster }
	for volumeName, stack := range map[string]string{"b_data": "shop_b", "data": "", "old_data": "", "own_data": "shop"} {
		o := volume.CreateOptions{Name: name(volumeName)}
		if stack != "" {
			o.Labels = map[string]string{api.StackLabel: stack}
		}
		if _, err := c.VolumeCreate(t.Context(), o); err != nil {
			t.Fatal(err)
		}
	}
	for volumeName, want := range map[string]string{
		"b_data":   "volume " + name("b_data") + " belongs to stack shop_b: an administrator can allow it with --allow volume:" + name("b_data"),
		"old_data": "belongs to no stack",
		"data":     "", "own_data": "", "new_data": "",
	} {
		mounts := []mount.Mount{{Type: mount.TypeVolume, Source: name(volumeName), Target: "/data"}}
		err := volumesInScope(t.Context(), c, &api.Scope{Stack: "shop"}, mounts)
		if (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", volumeName, err, want)
		}
		for _, scope := range []*api.Scope{nil, {Stack: "shop", Allow: []string{"volume:shop_*"}}} {
			if err := volumesInScope(t.Context(), c, scope, mounts); err != nil {
				t.Errorf("%s with %+v: %v", volumeName, scope, err)
			}
		}
	}
	// The node receives the service's scope together with the task's assignment.
	w, _ := b.work(t, t.TempDir())
	s, a := b.state("exec busybox sleep 1000", func(s *swarm.ServiceSpec, _ *api.Task) {
		s.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{{Type: mount.TypeVolume, Source: name("b_data"), Target: "/data"}}
	})
	a.Scope = &api.Scope{Stack: "shop"}
	w.Set(s)
	if got := b.await(t, a.Task.ID, swarm.TaskStateRejected); !strings.Contains(got.Err, "belongs to stack shop_b") {
		t.Errorf("the task has volumes of another stack: %+v", got)
	}
}

// testListedVolumes checks that the container list includes the volumes that each container can write to.
// After a daemon restart, the check that a volume has only one writer relies on this list until the container
// has been inspected.
func testListedVolumes(t *testing.T, b *bench) {
	written := "written-" + b.cluster
	w, _ := b.work(t, "")
	s, a := b.state("exec busybox sleep 1000", func(s *swarm.ServiceSpec, _ *api.Task) {
		s.TaskTemplate.ContainerSpec.Mounts = []mount.Mount{
			{Type: mount.TypeVolume, Source: written, Target: "/written"},
			{Type: mount.TypeVolume, Source: "read-" + b.cluster, Target: "/read", ReadOnly: true},
		}
	})
	w.Set(s)
	b.await(t, a.Task.ID, swarm.TaskStateRunning)
	listed, err := b.Tasks.List(t.Context(), b.cluster)
	if err != nil || len(listed) != 1 || !slices.Equal(listed[0].Writes, []string{written}) {
		t.Errorf("listed %+v, %v; want one container that writes %s", listed, err, written)
	}
}
