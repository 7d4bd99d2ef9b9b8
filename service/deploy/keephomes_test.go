package deploy

import (
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

func TestVolumeKeepsTheHomeLabelOfAScaledService(t *testing.T) {
	specOf := func(fields, volume string) swarm.ServiceSpec {
		file := "{services: {web: {image: x, " + fields + "}}, volumes: {other: {}, data: " + volume + "}}"
		return plannerFor(t, cannedLeader{}, file).stack.Services[0].Spec
	}
	scaled := specOf("scale: 2, volumes: ['data:/data']", "{}")
	for name, test := range map[string]struct {
		next swarm.ServiceSpec
		want string
	}{
		"the same volume":       {specOf("volumes: ['data:/data']", "{}"), "true"},
		"another volume":        {specOf("volumes: ['other:/data']", "{}"), ""},
		"a label from the file": {specOf("volumes: ['data:/data']", "{labels: {shoal.home: 'false'}}"), "false"},
	} {
		keepHomes(&test.next, scaled)
		if got := test.next.TaskTemplate.ContainerSpec.Mounts[0].VolumeOptions.Labels[api.HomeLabel]; got != test.want {
			t.Errorf("%s: the label is %q, want %q", name, got, test.want)
		}
	}
}
