package orchestrator

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

func TestFixedAddresses(t *testing.T) {
	at := func(addr string) option {
		return func(s *swarm.ServiceSpec) {
			s.Labels = nil
			s.TaskTemplate.Networks = []swarm.NetworkAttachmentConfig{{Target: "own", DriverOpts: map[string]string{api.FixedAddressOption: addr}}}
		}
	}
	inWorld(t, 2, func(w *world) {
		w.update(func(tx *store.Tx) error {
			n := &api.Network{Meta: api.Meta{ID: "own"}, Subnets: []api.Subnet{{
				Prefix: netip.MustParsePrefix("172.28.0.0/24"), Range: netip.MustParsePrefix("172.28.0.0/28"), Gateway: netip.MustParseAddr("172.28.0.1"),
			}}}
			n.Spec.Name, n.Spec.Labels = "own", map[string]string{api.FixedAddressesLabel: "172.28.0.2,172.28.0.3"}
			return tx.Put(n)
		})
		expect := func(service, addr string, has bool) {
			t.Helper()
			w.wait(time.Minute)
			s, _ := w.store.View().Services.Get(service)
			if vips := s.Endpoint.VirtualIPs; len(vips) != 1 || (vips[0].Addr == addr+"/24") != has {
				t.Fatalf("%s has %v; it should have %s: %t%s", service, vips, addr, has, w.dump())
			}
		}
		w.create(1, "v1", at(""))
		w.wait(time.Minute)
		w.putSidecar("a", "", "v1", at("172.28.0.2"))
		w.putSidecar("b", "", "v1", at("172.28.0.3"))
		expect("a", "172.28.0.2", true)
		expect("b", "172.28.0.3", true)

		// The two services exchange their addresses.
		w.putSidecar("a", "", "v2", at("172.28.0.3"))
		expect("a", "172.28.0.2", true)
		w.putSidecar("b", "", "v2", at("172.28.0.2"))
		expect("a", "172.28.0.3", true)
		expect("b", "172.28.0.2", true)

		// An address outside the range goes to one service, and then to the one that has waited, also under a new leader.
		w.putSidecar("a", "", "v3", at("172.28.0.53"))
		expect("a", "172.28.0.53", true)
		w.change("v2", at("172.28.0.53"))
		w.depose()
		w.lead()
		expect("web", "172.28.0.53", false)
		w.putSidecar("a", "", "v4", at("172.28.0.54"))
		expect("web", "172.28.0.53", true)
		w.expectQuiet()
	})
}

func TestComposeServiceKeepsItsFirstReplicas(t *testing.T) {
	inWorld(t, 2, func(w *world) {
		w.create(4, "v1", fromCompose)
		w.wait(time.Minute)
		w.fate = func(*api.Task, string) string { return "reject" }
		for _, task := range w.tasks(isRunning) {
			if task.Slot == 1 {
				w.report(task.ID, swarm.TaskStateFailed, "crashed")
			}
		}
		w.wait(time.Second)
		w.scale(2)
		w.mu.Lock()
		w.fate = func(*api.Task, string) string { return "" }
		w.mu.Unlock()
		w.wait(5 * time.Minute)
		var slots []int
		for _, task := range w.tasks(isRunning) {
			slots = append(slots, task.Slot)
		}
		if slices.Sort(slots); !slices.Equal(slots, []int{1, 2}) {
			t.Errorf("the slots %v run%s", slots, w.dump())
		}
	})
}
