package serviceapi_test

import (
	"strings"
	"testing"

	"github.com/docker/docker/api/types/network"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

func TestCheckCluster(t *testing.T) {
	if err := serviceapi.CheckCluster(swarm.InitRequest{}); err != nil {
		t.Errorf("the defaults: %v", err)
	}
	many := swarm.InitRequest{}
	many.Spec.Orchestration.TaskHistoryRetentionLimit = new(int64(5000))
	for says, req := range map[string]swarm.InitRequest{"task-history-limit 5000": many, "must be at most 29": {SubnetSize: 30}} {
		if err := serviceapi.CheckCluster(req); err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("got %v, want %q", err, says)
		}
	}
}

func TestCheckTogether(t *testing.T) {
	overlay := func(name, subnet string) network.CreateRequest {
		r := network.CreateRequest{Name: name, CreateOptions: network.CreateOptions{Driver: "overlay"}}
		if subnet != "" {
			r.IPAM = &network.IPAM{Config: []network.IPAMConfig{{Subnet: subnet}}}
		}
		return r
	}
	routed := func(s *swarm.ServiceSpec) {
		s.Labels = map[string]string{"shoal.http": "example.com", "shoal.http.port": "80"}
	}
	secret := func(s *swarm.ServiceSpec) {
		s.TaskTemplate.ContainerSpec.Secrets = []*swarm.SecretReference{{SecretID: "password", SecretName: "password"}}
		s.TaskTemplate.Networks = []swarm.NetworkAttachmentConfig{{Target: "hosts"}}
	}
	refused, err := serviceapi.CheckTogether(swarm.InitRequest{}, []string{"192.168.5.1"},
		[]network.CreateRequest{overlay("fixed", "10.0.8.0/22"), overlay("hosts", "192.168.5.0/24"), overlay("same", "10.0.9.0/24"), overlay("auto", "")},
		[]swarm.ServiceSpec{controltest.Spec("a", routed), controltest.Spec("b", routed), controltest.Spec("c", secret)})
	if err != nil {
		t.Fatal(err)
	}
	want := map[string]string{"network hosts": "address of node 192.168.5.1", "network same": "overlaps 10.0.8.0/22 of network fixed", "service b": "example.com"}
	for name, says := range want {
		if err := refused[name]; err == nil || !strings.Contains(err.Error(), says) {
			t.Errorf("%s: got %v, want %q", name, err, says)
		}
	}
	if len(refused) != len(want) {
		t.Errorf("refused: %v", refused)
	}
}
