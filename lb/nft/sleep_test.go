//go:build linux

package nft

import (
	"context"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"go.uber.org/zap/zaptest"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/repeat"
	"github.com/shoal-cluster/shoal/internal/test/testenv"
	"github.com/shoal-cluster/shoal/network/netkit"
)

// asleep returns a mesh that holds back packets, and a state with a service that is scaled to zero and
// publishes UDP port 1.
func asleep(t *testing.T, f netkit.Family) (*mesh, *api.NodeState) {
	t.Helper()
	hold, err := netkit.HoldRule()
	testenv.Need(t, testenv.Available("a kernel that can queue packets", err))
	m := newMeshOf(f, Config{Hold: hold, Ask: func(string) {}, Log: zaptest.NewLogger(t)})
	t.Cleanup(func() { _ = m.Clear(ctx) })
	s := cluster(1, 0)
	for _, e := range s.Endpoints {
		e.Wake, e.Ports[0].Protocol = &api.Wake{}, "udp"
	}
	return m, s
}

// TestSleepRestored checks that connections to services that are scaled to zero are held back again after
// another program has flushed the firewall. Otherwise nothing would ever scale these services up.
func TestSleepRestored(t *testing.T) { eachFamily(t, testSleepRestored) }

func testSleepRestored(t *testing.T, f netkit.Family) {
	m, s := asleep(t, f)
	if err := m.Set(ctx, s); err != nil {
		t.Fatal(err)
	}
	want := normal(list(t))
	if !strings.Contains(want, sleepTable) {
		t.Fatalf("nothing is held:\n%s", want)
	}
	nft(t, map[netkit.Family]string{netkit.IPv4: "delete table ip ", netkit.IPv6: "delete table ip6 "}[f]+sleepTable)
	if found, err := m.Differs(); err != nil || !strings.Contains(found, sleepTable) {
		t.Errorf("it differs by %q, %v", found, err)
	}
	run, cancel := context.WithCancel(ctx)
	done := make(chan error, 1)
	go func() { done <- m.Run(run) }()
	defer func() { cancel(); <-done }()
	for range 2 {
		tick, limit := time.NewTicker(10*time.Millisecond), time.After(verifyEvery/2)
		defer tick.Stop()
		for normal(list(t)) != want {
			select {
			case <-tick.C:
			case <-limit:
				t.Fatalf("not restored:\n%s", list(t))
			}
		}
		nft(t, "flush ruleset")
	}
}

// TestClearWhileAsked removes the mesh while clients connect to a service that is scaled to zero.
func TestClearWhileAsked(t *testing.T) { eachFamily(t, testClearWhileAsked) }

func testClearWhileAsked(t *testing.T, f netkit.Family) {
	m, s := asleep(t, f)
	stop := make(chan struct{})
	var clients sync.WaitGroup
	defer clients.Wait()
	defer close(stop)
	for range 2 {
		c, err := net.Dial("udp", map[netkit.Family]string{netkit.IPv4: "127.0.0.1:1", netkit.IPv6: "[::1]:1"}[f])
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		clients.Go(func() {
			for {
				select {
				case <-stop:
					return
				default:
					_, _ = c.Write([]byte("hello"))
				}
			}
		})
	}
	for range repeat.Times(2, 20, 50) {
		if err := m.Set(ctx, s); err != nil {
			t.Fatal(err)
		}
		if err := m.Clear(ctx); err != nil {
			t.Fatal(err)
		}
	}
	if left := list(t); left != "" {
		t.Errorf("left: %s", left)
	}
}
