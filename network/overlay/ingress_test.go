//go:build linux

package overlay

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// stackOnIngress returns the state of a node with one task of a stack, whose other tasks have the given range of numbers.
func stackOnIngress(first, count int) *api.NodeState {
	s := dual(state(network("ing", false, "10.1.0.0/16")))
	s.Networks["ing"].Spec.Ingress = true
	at := func(n int) []api.Attachment {
		return []api.Attachment{{NetworkID: "ing", Addr: netip.PrefixFrom(netip.AddrFrom4([4]byte{10, 1, byte(n >> 8), byte(n)}), 16)}}
	}
	spec := swarm.ServiceSpec{Annotations: swarm.Annotations{Name: "shop_web", Labels: map[string]string{api.StackLabel: "shop"}}}
	s.Tasks = map[string]*api.Assignment{"own": {Task: &api.Task{Networks: at(1)}, Revision: &api.Revision{Spec: spec}}}
	e := &api.Endpoint{ServiceName: spec.Name, Stack: "shop"}
	for n := first; n < first+count; n++ {
		e.Backends = append(e.Backends, api.Backend{TaskID: fmt.Sprint(n), Networks: at(n)})
	}
	s.Endpoints = map[string]*api.Endpoint{"web": e}
	return s
}

// BenchmarkIngressChange measures how long a node takes to follow one replaced task of a stack on the ingress network.
func BenchmarkIngressChange(b *testing.B) {
	for _, tasks := range []int{4, 1000, 10000} {
		b.Run(fmt.Sprint(tasks, " tasks"), func(b *testing.B) {
			o := New(zap.NewNop())
			b.Cleanup(func() { _ = o.Clear(ctx) })
			states := []*api.NodeState{stackOnIngress(2, tasks), stackOnIngress(3, tasks)}
			if err := o.Set(ctx, states[1]); err != nil {
				b.Fatal(err)
			}
			for i := 0; b.Loop(); i++ {
				if err := o.Set(ctx, states[i%2]); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}
