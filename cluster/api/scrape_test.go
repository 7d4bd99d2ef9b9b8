package api

import (
	"slices"
	"strings"
	"testing"

	"github.com/docker/docker/api/types/swarm"
)

func TestIngressScrapePorts(t *testing.T) {
	const login = " shoal.http=admin.test shoal.http.auth=ann:x"
	for labels, want := range map[string][]uint16{
		"team=a":                                        nil,
		"prometheus-job=a":                              {8080, 9090},
		"prometheus-job=a metrics.scrape=false":         nil,
		"metrics.port=9100":                             {9100},
		"metrics.port=80 shoal.http=shop.test":          {80},
		"metrics.port=80" + login:                       nil,
		"metrics.port=9100" + login:                     {9100},
		"metrics.port=81 shoal.http.port=81" + login:    nil,
		"prometheus-job=a shoal.host-ip=127.0.0.1:8080": {9090},
		"prometheus-job=a shoal.host-ip=0.0.0.0":        {8080, 9090},
		"metrics.port=80 shoal.http=traefik traefik.http.routers.a.middlewares=sso": nil,
		"metrics.port=8080 shoal.http.port=8080" + login:                            {8080},
		"metrics.port=82 shoal.http.auth=ann:x shoal.http=a.test~to~port~82,b.test": nil,
	} {
		spec := swarm.ServiceSpec{Annotations: swarm.Annotations{Labels: map[string]string{}}, EndpointSpec: &swarm.EndpointSpec{}}
		for _, port := range []uint32{8080, 9090} {
			spec.EndpointSpec.Ports = append(spec.EndpointSpec.Ports, swarm.PortConfig{Protocol: "tcp", TargetPort: port, PublishedPort: port})
		}
		for label := range strings.FieldsSeq(labels) {
			name, value, _ := strings.Cut(label, "=")
			spec.Labels[name] = strings.ReplaceAll(value, "~", " ")
		}
		if got := IngressScrapePorts(&spec, func() []uint16 { return []uint16{80} }); !slices.Equal(got, want) {
			t.Errorf("%s: ports %v, want %v", labels, got, want)
		}
	}
}

// TestPortOnAllAddressesKeepsTasks checks that a deployment replaces no task only to record 0.0.0.0.
func TestPortOnAllAddressesKeepsTasks(t *testing.T) {
	spec := swarm.ServiceSpec{
		Annotations:  swarm.Annotations{Labels: map[string]string{HostIPLabel: "0.0.0.0:5432"}},
		EndpointSpec: &swarm.EndpointSpec{Ports: []swarm.PortConfig{{Protocol: "tcp", TargetPort: 5432, PublishedPort: 5432, PublishMode: "host"}}},
	}
	if got := TaskPortsOf(&spec).HostIPs; got != nil {
		t.Errorf("the tasks have the host IPs %v", got)
	}
}
