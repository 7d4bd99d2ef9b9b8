package docker

import (
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/api/types/volume"

	"shoal/internal/api"
)

// testOtherVolumeOptions checks that a volume that exists on the node with other
// options is used as it is, and that the task shows a warning.
func testOtherVolumeOptions(t *testing.T, b *bench) {
	c, err := b.engine(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	name := "data-" + b.cluster
	if _, err := c.VolumeCreate(t.Context(), volume.CreateOptions{Name: name}); err != nil {
		t.Fatal(err)
	}
	w, _ := b.work(t, t.TempDir())
	for options, want := range map[string]string{
		"tmpfs": "volume " + name + " exists here with other options (device, type): it is used as it is; remove it on this node to change that",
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

// testVolumesInScope checks that a service with a scope gets only volumes of its own stack, also if
// nothing is left of the other one but its data.
func testVolumesInScope(t *testing.T, b *bench) {
	c, err := b.engine(t.Context())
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
	// The engine gets the scope with the task.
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

// testListedVolumes checks that the list names the volumes that a container writes. After a restart of the daemon,
// the one-writer rule has nothing else until the container is inspected.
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
	listed, err := b.List(t.Context(), b.cluster)
	if err != nil || len(listed) != 1 || !slices.Equal(listed[0].Writes, []string{written}) {
		t.Errorf("listed %+v, %v; want one container that writes %s", listed, err, written)
	}
}
