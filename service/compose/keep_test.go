package compose

import (
	"testing"

	"github.com/docker/docker/api/types/mount"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TestKeepTraefik checks that redeploying a stack file with Traefik labels does not change the service.
func TestKeepTraefik(t *testing.T) {
	file := func(labels map[string]string) (s swarm.ServiceSpec) {
		s.Labels = labels
		return s
	}
	const rule = "traefik.http.routers.web.rule"
	had := file(map[string]string{rule: "x", api.HTTPLabel: api.HTTPTraefik})
	next, _ := Keep(file(map[string]string{rule: "x"}), had)
	if d := Differences(had, next); len(d) > 0 {
		t.Errorf("differences: %v", d)
	}
	if next, _ = Keep(file(map[string]string{"team": "a"}), had); next.Labels[api.HTTPLabel] != "" {
		t.Error("the label stays without any for Traefik")
	}
}

func TestKeepMountedImages(t *testing.T) {
	file := func(image string) (s swarm.ServiceSpec) {
		s.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{Mounts: []mount.Mount{{Type: mount.TypeImage, Source: image, Target: "/x"}}}
		return s
	}
	had := file("acme/tool:1@sha256:a")
	if next, _ := Keep(file("acme/tool:1"), had); len(Differences(had, next)) > 0 {
		t.Errorf("differences: %v", Differences(had, next))
	}
}

func TestReplicasOfASidecarNeedNoNote(t *testing.T) {
	next := specOf(t, "services: {a: {image: x}}")
	next.Labels[api.SidecarOfLabel] = "owner"
	if _, note := Keep(next, specOf(t, "services: {a: {image: x, deploy: {replicas: 0}}}")); note != "" {
		t.Error(note)
	}
}
