//go:build linux

package meshtest

import (
	"net/netip"
	"sync"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/testenv"
	"github.com/shoal-cluster/shoal/network/netkit"
)

// TestSleepingService checks that TCP and UDP connections to a service that is scaled to zero wait until a
// task is running. This must work for every kind of client, and the clients must not see any error.
func TestSleepingService(t *testing.T) { eachVersion(t, sleepingService) }

func sleepingService(t *testing.T, v version) {
	_, err := netkit.HoldRule()
	testenv.Need(t, testenv.Available("a kernel that can queue packets", err))
	h := newHostOf(t, v)
	h.network("ing", "10.0.0.0/24", ingress)
	web, other := h.run("ing", "10.0.0.7/24"), h.run("ing", "10.0.0.9/24")
	h.serve(web, "web")
	asleep := func(tasks ...*task) {
		t.Helper()
		h.service("s1", "ing", "10.0.0.5", 8080, tasks...)
		h.state.Endpoints["s1"].Wake = &api.Wake{Except: []netip.Prefix{netip.PrefixFrom(v.of(netkit.Localhost), v.of(netkit.Localhost).BitLen())}}
		h.set()
	}
	for _, proto := range []string{"tcp", "udp"} {
		asleep()
		h.refused(self{}, proto, "127.0.0.1:8080") // a local client, such as a health check, is refused and does not wake the service
		if got := h.asked.Take(); len(got) > 0 {
			t.Errorf("%s: a client that may not, woke %s", proto, got)
		}
		var clients sync.WaitGroup
		for _, c := range []struct {
			from     place
			addr, is string
		}{
			{h.client, "192.0.2.1:8080", "192.0.2.2"},
			{h.client, "192.0.2.1:8080", "192.0.2.2"},
			{self{}, "192.0.2.1:8080", "192.0.2.1"},
			{other, "192.0.2.1:8080", "10.0.0.9"},
			{other, "10.0.0.5:80", "10.0.0.9"},
		} {
			clients.Go(func() { h.want(c.from, proto, c.addr, "web "+c.is) })
		}
		var got []string
		for limit := time.After(patient); len(got) == 0; got = h.asked.Take() {
			select {
			case <-h.asked.Ready:
			case <-limit:
				t.Fatalf("%s: no task was requested", proto)
			}
		}
		if len(got) != 1 || got[0] != "s1" {
			t.Errorf("%s: requested tasks of %s", proto, got)
		}
		time.Sleep(100 * time.Millisecond) // delay the task, so that most clients have to wait for it
		start := time.Now()
		asleep(web)
		clients.Wait()
		h.asked.Take() // discard the wake-up requests from clients that connected later
		t.Logf("%s: all were served %s after the task", proto, time.Since(start).Round(time.Millisecond))
		h.want(self{}, proto, "127.0.0.1:8080", "web @192.0.2.1")
	}
	h.service("s1", "ing", "10.0.0.5", 8080)
	h.set()
	h.refused(h.client, "tcp", "192.0.2.1:8080")
}

// TestRestartingService checks that connections to a published TCP port wait for the replacement of its only task, and
// are refused as soon as no replacement is expected.
func TestRestartingService(t *testing.T) { eachVersion(t, restartingService) }

func restartingService(t *testing.T, v version) {
	_, err := netkit.HoldRule()
	testenv.Need(t, testenv.Available("a kernel that can queue packets", err))
	h := newHostOf(t, v)
	h.network("ing", "10.0.0.0/24", ingress)
	web, other := h.run("ing", "10.0.0.7/24"), h.run("ing", "10.0.0.9/24")
	h.serve(web, "web")
	h.serve(other, "other")
	h.service("s2", "ing", "10.0.0.6", 0, other)
	set := func(recovery api.Recovery, tasks ...*task) {
		h.service("s1", "ing", "10.0.0.5", 80, tasks...)
		h.state.Endpoints["s1"].Recovery = recovery
		h.set()
	}
	set(api.RecoveryNone, web)

	var clients sync.WaitGroup
	set(api.RecoveryStarting)
	h.want(web, "tcp", "10.0.0.6:80", "other 10.0.0.7") // The same port of another service does not wait.
	h.refused(h.client, "udp", "192.0.2.1:80")
	clients.Go(func() { h.want(h.client, "tcp", "192.0.2.1:80", "web 192.0.2.2") })
	clients.Go(func() { h.want(self{}, "tcp", "127.0.0.1:80", "web @192.0.2.1") })
	clients.Go(func() { h.want(other, "tcp", "192.0.2.1:80", "web 10.0.0.9") })
	h.silent(h.client, "tcp", "192.0.2.1:80")
	set(api.RecoveryNone, web)
	clients.Wait()

	set(api.RecoveryStarting)
	clients.Go(func() { h.refused(h.client, "tcp", "192.0.2.1:80") })
	h.silent(h.client, "tcp", "192.0.2.1:80")
	set(api.RecoveryNone)
	clients.Wait()
	if got := h.asked.Take(); len(got) > 0 {
		t.Errorf("requested tasks of %q", got)
	}
}
