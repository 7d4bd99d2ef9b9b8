package session

import (
	"slices"
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TestNodeLearnsWhatARebootNeeds checks two changes that reach a node although its tasks stay the same.
func TestNodeLearnsWhatARebootNeeds(t *testing.T) {
	r := newRig(t, nil)
	revision := &api.Revision{Meta: api.Meta{ID: "with-volume"}, ServiceID: "s1"}
	revision.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Image: "db"}
	task := serving("t1", "n1")
	task.Revision = revision.ID
	task.Volumes = []api.TaskVolume{{Name: "data"}}
	volume := &api.Volume{Meta: api.Meta{ID: "v1"}, Name: "data", Home: "n1", Services: []string{"s1"}}
	r.update(t, revision, task, volume)
	r.lead(t)
	r.client.Hello(Hello{Addr: "192.0.2.1:1"})
	background(t, r.client.Run)
	r.state(t, "the data is only here", func(s *api.NodeState) bool { return s.Tasks["t1"] != nil && !s.Tasks["t1"].DataMayFailOver() })

	volume, _ = r.store.View().Volumes.Get("v1")
	volume = api.Clone(volume)
	volume.Copies = []api.VolumeCopy{{NodeID: "n2"}}
	r.update(t, volume)
	r.state(t, "the volume has a replica", func(s *api.NodeState) bool { return s.Tasks["t1"].DataMayFailOver() })

	r.server.AnnounceCertificates("next")
	r.state(t, "new certificates", func(s *api.NodeState) bool { return s.CertificateVersion == "next" })
}

func TestUnfollowedVolumes(t *testing.T) {
	r := newRig(t, nil)
	states := map[string]api.VolumeState{
		"read": api.VolumeReady, "written": api.VolumeReady, "followed": api.VolumeReady,
		"shared": api.VolumeShared, "removed": api.VolumeRemoving,
	}
	mounts := []mount.Mount{{Type: mount.TypeVolume, Source: "without-home", ReadOnly: true}}
	for name, state := range states {
		r.update(t, &api.Volume{Meta: api.Meta{ID: name}, Name: name, State: state})
		mounts = append(mounts, mount.Mount{Type: mount.TypeVolume, Source: name, ReadOnly: name != "written"})
	}
	revision := &api.Revision{}
	revision.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Mounts: mounts}
	task := &api.Task{Volumes: []api.TaskVolume{{Name: "followed"}}}

	if got, want := unfollowedVolumes(r.store.View(), task, revision), []string{"read"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
