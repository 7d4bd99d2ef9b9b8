package dns

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// BenchmarkCompile compiles the DNS zone of a node with containers on ten networks, in a cluster with 20,000
// tasks that publish ports.
func BenchmarkCompile(b *testing.B) {
	s := &api.NodeState{Networks: map[string]*api.Network{}, Endpoints: map[string]*api.Endpoint{}, Remotes: map[string]*api.Remote{}}
	for i := range 10 {
		id := fmt.Sprint("network", i)
		s.Networks[id] = &api.Network{Meta: api.Meta{ID: id}}
	}
	for i := range 20_000 {
		service, task := fmt.Sprint("service", i%200), fmt.Sprint("task", i)
		on := []api.Attachment{{NetworkID: "ingress", Addr: netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 1, byte(i >> 8), byte(i)}), 16)}}
		if s.Endpoints[service] == nil {
			s.Endpoints[service] = &api.Endpoint{ServiceID: service, ServiceName: service}
		}
		s.Endpoints[service].Backends = append(s.Endpoints[service].Backends, api.Backend{TaskID: task, Slot: 1 + i/200, Networks: on})
		s.Remotes[task] = &api.Remote{TaskID: task, Networks: on}
	}
	for b.Loop() {
		Compile(s, nil)
	}
}
