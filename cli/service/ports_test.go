package service

import (
	"bytes"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TestPortsOnOneAddress checks that the service list shows the IP addresses on which ports are published.
func TestPortsOnOneAddress(t *testing.T) {
	port := func(published, target uint32) swarm.PortConfig {
		return swarm.PortConfig{Protocol: "tcp", PublishedPort: published, TargetPort: target, PublishMode: swarm.PortConfigPublishModeIngress}
	}
	for label, want := range map[string]string{
		"":                              "*:5432-5433->80-81/tcp",
		"127.0.0.1":                     "127.0.0.1:5432-5433->80-81/tcp",
		"127.0.0.1:5432":                "127.0.0.1:5432->80/tcp, *:5433->81/tcp",
		"127.0.0.1:5433,192.0.2.7:5433": "*:5432->80/tcp, 127.0.0.1:5433->81/tcp, 192.0.2.7:5433->81/tcp",
	} {
		var s swarm.Service
		s.Spec.Labels = map[string]string{api.HostIPLabel: label}
		s.Endpoint.Ports = []swarm.PortConfig{port(5432, 80), port(5433, 81)}
		if got := Table([]api.ServiceWithReason{{Service: s}}).Rows[0]["Ports"]; got != want {
			t.Errorf("%q: %s, want %s", label, got, want)
		}
	}

	var s swarm.Service
	s.Spec.Labels = map[string]string{api.HostIPLabel: "127.0.0.1:5432"}
	s.Spec.TaskTemplate.ContainerSpec = &swarm.ContainerSpec{}
	s.Endpoint.Ports = []swarm.PortConfig{port(5432, 80), port(5433, 81)}
	var out bytes.Buffer
	if err := printService(&out, s, nil, nil); err != nil {
		t.Fatal(err)
	}
	if want := " PublishedPort = 5432\n  Protocol = tcp\n  TargetPort = 80\n  PublishMode = ingress \n  HostIP = 127.0.0.1\n PublishedPort = 5433\n"; !strings.Contains(out.String(), want) || strings.Count(out.String(), "HostIP") != 1 {
		t.Errorf("%s\nlacks\n%s", out.String(), want)
	}
}
