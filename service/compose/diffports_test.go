package compose_test

import (
	"slices"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/service/compose"
)

func specWithRange(last uint32) swarm.ServiceSpec {
	spec := swarm.ServiceSpec{EndpointSpec: &swarm.EndpointSpec{}, TaskTemplate: swarm.TaskSpec{ContainerSpec: &swarm.ContainerSpec{}}}
	for port := uint32(10000); port <= last; port++ {
		spec.EndpointSpec.Ports = append(spec.EndpointSpec.Ports, swarm.PortConfig{Protocol: "udp", TargetPort: port, PublishedPort: port})
	}
	return spec
}

func TestDifferencesOfARangeOfPorts(t *testing.T) {
	var got []string
	for _, d := range compose.Differences(specWithRange(15000), specWithRange(20000)) {
		got = append(got, d.Field+" "+d.Old+" "+d.New)
	}
	want := []string{
		"EndpointSpec.Ports[0].PublishedPort 10000-15000 10000-20000",
		"EndpointSpec.Ports[0].TargetPort 10000-15000 10000-20000",
	}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}

	changed := specWithRange(20000)
	changed.EndpointSpec.Ports[5000].PublishMode = swarm.PortConfigPublishModeHost
	if len(compose.Differences(specWithRange(20000), changed)) == 0 {
		t.Error("another mode of one port of the range is no difference")
	}
}
