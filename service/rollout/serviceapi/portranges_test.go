package serviceapi_test

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

// udpPorts returns count ports from 10000 on, with the given distance.
func udpPorts(count, distance uint32) (ports []swarm.PortConfig) {
	for i := range count {
		port := 10000 + i*distance
		ports = append(ports, swarm.PortConfig{Protocol: "udp", TargetPort: port, PublishedPort: port, PublishMode: "ingress"})
	}
	return ports
}

func TestARangeOfPortsIsOneItem(t *testing.T) {
	w := controltest.New(t)
	ports := udpPorts(10001, 1)
	created := w.Create(controltest.Spec("pbx", controltest.Publish(ports...)))

	var snapshot bytes.Buffer
	if _, err := w.Control.View().WriteTo(&snapshot); err != nil {
		t.Fatal(err)
	}
	if snapshot.Len() > 32<<10 {
		t.Errorf("the state takes %d bytes", snapshot.Len())
	}
	if err := w.Control.Store.Restore(&snapshot); err != nil {
		t.Fatal(err)
	}
	s, _ := w.Control.View().Services.Get(created.ID)
	if !slices.Equal(s.Spec.EndpointSpec.Ports, ports) || !slices.Equal(s.Endpoint.Ports, ports) {
		t.Errorf("the stored service has other ports: %d in its spec, and %d published", len(s.Spec.EndpointSpec.Ports), len(s.Endpoint.Ports))
	}

	_, err := serviceapi.Create(t.Context(), w.Control, controltest.Spec("other", controltest.Publish(ports[5000])), "")
	controltest.WantError(t, err, errdefs.IsInvalidArgument, "port '15000' is already in use by service 'pbx'")
}

func TestARangeInAnyOrderIsOneItem(t *testing.T) {
	w := controltest.New(t)
	var ports []swarm.PortConfig
	for _, udp := range udpPorts(3000, 1) {
		tcp := udp
		tcp.Protocol = "tcp"
		ports = append(ports, tcp, udp)
	}
	rand.New(rand.NewPCG(1, 2)).Shuffle(len(ports), func(i, j int) { ports[i], ports[j] = ports[j], ports[i] })
	if s := w.Create(controltest.Spec("turn", controltest.Publish(ports...))); len(s.Endpoint.Ports) != len(ports) {
		t.Errorf("%d ports are published", len(s.Endpoint.Ports))
	}
}

func TestLimitsOfPorts(t *testing.T) {
	w := controltest.New(t)
	for want, ports := range map[string][]swarm.PortConfig{
		"ports: 40001 published ports are too many, as the limit is 40000": udpPorts(api.MaxPorts+1, 1),
		"ports: 3000 published ports that do not form ranges are too many": udpPorts(3000, 2),
	} {
		_, err := serviceapi.Create(t.Context(), w.Control, controltest.Spec("pbx", controltest.Publish(ports...)), "")
		controltest.WantError(t, err, errdefs.IsInvalidArgument, want)
	}
}

func TestRangesNeedUpgradedNodes(t *testing.T) {
	w := controltest.New(t)
	const refusal = "a large range of ports, or a range in the label shoal.host-ip, needs cluster version 0.7"
	w.Upgraded("node1", false)
	w.Create(controltest.Spec("small", controltest.Publish(udpPorts(10, 1)...)))

	large := controltest.Spec("large", controltest.Publish(udpPorts(3000, 1)[20:]...))
	_, err := serviceapi.Create(t.Context(), w.Control, large, "")
	controltest.WantError(t, err, errdefs.IsFailedPrecondition, refusal)

	bound := controltest.Spec("bound", controltest.Publish(udpPorts(20, 1)[10:]...))
	bound.Labels = map[string]string{api.HostIPLabel: "127.0.0.1:10010-10015/udp"}
	_, err = serviceapi.Create(t.Context(), w.Control, bound, "")
	controltest.WantError(t, err, errdefs.IsFailedPrecondition, refusal)

	w.Upgraded("node1", true)
	w.Create(bound)
	id := w.Create(large).ID

	w.Upgraded("node1", false)
	w.Change(id, func(s *swarm.ServiceSpec) { s.TaskTemplate.ForceUpdate++ })
}
