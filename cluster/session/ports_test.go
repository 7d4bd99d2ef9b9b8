package session

import (
	"slices"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TestHeldPorts checks that the leader uses a node's last reported port list to tell whether a port may be in
// use, even after a new session has begun. If a node has reported no list, any port may be in use.
func TestHeldPorts(t *testing.T) {
	r := newRig(t, map[string]Method{})
	stop := r.lead(t)
	background(t, r.client.Run)
	r.client.Hello(Hello{})
	mayHave := func(ports ...uint16) bool {
		var all []api.Port
		for _, p := range ports {
			all = append(all, api.Port{Protocol: "tcp", Published: p})
		}
		return slices.Equal(r.server.MayHave(all), []string{"n1"})
	}
	becomes := func(what string, ok func() bool) {
		t.Helper()
		for start := time.Now(); !ok(); time.Sleep(time.Millisecond) {
			if time.Since(start) > 30*time.Second {
				t.Fatalf("never: %s", what)
			}
		}
	}
	becomes("the node is connected", func() bool { return len(r.server.Connected()) == 1 })
	if !mayHave(80) {
		t.Error("a node that has sent no list is not asked")
	}
	r.client.HeldPorts(api.HeldPorts{Ports: map[string][]uint16{"tcp": {22, 80}}})
	becomes("the list counts", func() bool { return !mayHave(81) })
	if !mayHave(81, 80) {
		t.Error("a node is not asked about a port in its list")
	}
	r.client.HeldPorts(api.HeldPorts{Ports: map[string][]uint16{"tcp": {81}}})
	becomes("the next list replaces it", func() bool { return mayHave(81) && !mayHave(80) })

	stop()
	r.lead(t)
	becomes("the next session begins with the list", func() bool { return mayHave(81) && !mayHave(80) })
}
