//go:build linux

package nft

import (
	"maps"
	"strings"
	"testing"
	"time"

	"go.uber.org/zap/zaptest"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/testenv"
	"github.com/shoal-cluster/shoal/lb"
	"github.com/shoal-cluster/shoal/network/netkit"
	"github.com/shoal-cluster/shoal/network/netkit/nettest"
)

// TestMeterRestores checks that another program's change to the meter's table is undone, that nft can list
// the table, and that the table is removed completely in the end.
func TestMeterRestores(t *testing.T) {
	m := NewMeter(netkit.IPv4, zaptest.NewLogger(t), func(lb.Port) bool { return true })
	mesh := lb.New(lb.Compile, m)
	if err := mesh.Set(ctx, cluster(20, 3)); err != nil {
		t.Fatal(err)
	}
	want := normal(list(t))
	if !strings.Contains(want, "ct original") {
		t.Errorf("nothing is counted:\n%s", want)
	}
	nft(t, "flush ruleset")
	if repaired, err := m.table.Verify(); err != nil || !repaired {
		t.Errorf("verify: repaired %t, %v", repaired, err)
	}
	if got := normal(list(t)); got != want {
		t.Errorf("after repair:\n%s\nwant:\n%s", got, want)
	}
	if counted, err := mesh.Traffic(); err != nil || len(counted) != 20 {
		t.Errorf("%d of 20 ports are counted: %v", len(counted), err)
	}
	if err := mesh.Clear(ctx); err != nil {
		t.Fatal(err)
	}
	if left := list(t); left != "" {
		t.Errorf("left: %s", left)
	}
	if counted, err := mesh.Traffic(); err != nil || len(counted) != 0 {
		t.Errorf("without a mesh, %v is counted: %v", counted, err)
	}
}

// TestTrafficNeedsNoLock checks that reading the traffic counters and changing the table do not block each other.
func TestTrafficNeedsNoLock(t *testing.T) {
	testenv.Need(t, nettest.Namespace)
	m := NewMeter(netkit.IPv4, zaptest.NewLogger(t), func(lb.Port) bool { return true })
	mesh := lb.New(lb.Compile, m)
	if err := mesh.Set(ctx, cluster(20, 3)); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = mesh.Clear(ctx) }) // needed because other tests list all tables
	m.mu.Lock()                               // hold the lock, as a table change does
	defer m.mu.Unlock()
	read := make(chan int, 1)
	go func() {
		counted, err := mesh.Traffic()
		if err != nil {
			t.Error(err)
		}
		read <- len(counted)
	}()
	select {
	case n := <-read:
		if n != 20 {
			t.Errorf("%d of 20 ports are counted", n)
		}
	case <-time.After(20 * time.Second):
		t.Error("reading waits for a change")
	}
}

// BenchmarkChangeWhileRead changes one of 10,000 published ports while all counters are being read continuously.
func BenchmarkChangeWhileRead(b *testing.B) {
	testenv.Need(b, nettest.Namespace)
	m := NewMeter(netkit.IPv4, zaptest.NewLogger(b), func(lb.Port) bool { return true })
	mesh := lb.New(lb.Compile, m)
	all := cluster(10_000, 1)
	if err := mesh.Set(ctx, all); err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = mesh.Clear(ctx) })
	fewer := *all
	fewer.Endpoints = maps.Clone(all.Endpoints)
	delete(fewer.Endpoints, "service00007")
	stop, stopped := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(stopped)
		for {
			select {
			case <-stop:
				return
			default:
				if _, err := mesh.Traffic(); err != nil {
					b.Error(err)
					return
				}
			}
		}
	}()
	for i := 0; b.Loop(); i++ {
		if err := mesh.Set(ctx, []*api.NodeState{&fewer, all}[i%2]); err != nil {
			b.Fatal(err)
		}
	}
	close(stop)
	<-stopped
}
