package api

import (
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"
)

// specOf returns a service with labels NAME=VALUE and ports PROTOCOL:PUBLISHED:TARGET.
func specOf(labels string, ports ...swarm.PortConfig) *swarm.ServiceSpec {
	s := &swarm.ServiceSpec{EndpointSpec: &swarm.EndpointSpec{Ports: ports}}
	s.Labels = map[string]string{}
	for l := range strings.FieldsSeq(labels) {
		name, value, _ := strings.Cut(l, "=")
		s.Labels[name] = value
	}
	return s
}

func TestClientPorts(t *testing.T) {
	web, dns := swarm.PortConfig{Protocol: "tcp", TargetPort: 80}, swarm.PortConfig{Protocol: "udp", TargetPort: 53}
	for _, c := range []struct {
		spec *swarm.ServiceSpec
		want []uint16
	}{
		{specOf(""), nil},
		{specOf("", dns), nil},
		{specOf("", web, dns, web), []uint16{80}},
		{specOf("shoal.http=a.test shoal.http.port=3000", web), []uint16{80, 3000}},
		{specOf("shoal.http=a.test", web), []uint16{80, ExposedPort}},
		{specOf("shoal.autoscale=0-3", web), []uint16{80}},
		{specOf("shoal.autoscale=0-3"), []uint16{ExposedPort}},
		{specOf("shoal.autoscale=1-3"), nil},
	} {
		if got := ClientPorts(c.spec); !slices.Equal(got, c.want) {
			t.Errorf("%v: %v, want %v", c.spec.Labels, got, c.want)
		}
	}
}

func TestFormerPorts(t *testing.T) {
	port := func(published, target uint32) swarm.PortConfig {
		return swarm.PortConfig{Protocol: "tcp", PublishedPort: published, TargetPort: target}
	}
	for _, c := range []struct {
		name        string
		now, before *swarm.ServiceSpec
		port        uint16
		want        []uint16
	}{
		{"the first version", specOf("", port(8080, 80)), nil, 80, []uint16{80}},
		{"published from another port", specOf("", port(8080, 3000)), specOf("", port(8080, 80)), 3000, []uint16{3000, 80}},
		{"published in addition", specOf("", port(8080, 80), port(9090, 9090)), specOf("", port(8080, 80)), 9090, []uint16{9090}},
		{"chosen by the cluster", specOf("", port(0, 3000)), specOf("", port(0, 80)), 3000, []uint16{3000}},
		{"routes lead to another port", specOf("shoal.http=a.test shoal.http.port=3000"), specOf("shoal.http=a.test"), 3000, []uint16{3000, ExposedPort}},
		{"routes are new", specOf("shoal.http=a.test"), specOf("", port(8080, 80)), ExposedPort, []uint16{ExposedPort}},
	} {
		if got := append([]uint16{c.port}, FormerPorts(c.now, c.before)[c.port]...); !slices.Equal(got, c.want) {
			t.Errorf("%s: %v, want %v", c.name, got, c.want)
		}
	}
}

func TestMissingPorts(t *testing.T) {
	task := Task{MustListen: []uint16{443, ExposedPort}, Exposed: 80}
	for _, c := range []struct {
		found *Listening
		want  []uint16
	}{
		{nil, nil},
		{&Listening{Open: []uint16{80, 443}}, nil},
		{&Listening{Open: []uint16{443}, Closed: []uint16{80, 9090}}, []uint16{80}},
	} {
		task.Listening = c.found
		if got := task.MissingPorts(); !slices.Equal(got, c.want) {
			t.Errorf("%+v: %v, want %v", c.found, got, c.want)
		}
	}
}
