//go:build linux

package nft

import (
	"runtime"
	"testing"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/internal/test/testenv"
	"github.com/shoal-cluster/shoal/lb"
	"github.com/shoal-cluster/shoal/network/netkit"
	"github.com/shoal-cluster/shoal/network/netkit/nettest"
)

// BenchmarkMemory measures the daemon's memory use for 10,000 services with three backends each, with IPv4
// only and with both IP versions.
func BenchmarkMemory(b *testing.B) {
	testenv.Need(b, nettest.Namespace)
	s := cluster(10_000, 3)
	kernel := func(f netkit.Family) lb.Plane {
		return New(Config{Family: f, Takes: func(lb.Port) bool { return true }, Log: zap.NewNop()})
	}
	for name, mesh := range map[string]func() *lb.Mesh{
		"IPv4": func() *lb.Mesh { return lb.New(lb.Compile, kernel(netkit.IPv4)) },
		"both": func() *lb.Mesh { return lb.New(lb.Compile, kernel(netkit.IPv4)).WithIPv6(kernel(netkit.IPv6)) },
	} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				before, m := heap(), mesh()
				if err := m.Set(ctx, s); err != nil {
					b.Fatal(err)
				}
				b.ReportMetric((heap()-before)/(1<<20), "MiB")
				if err := m.Clear(ctx); err != nil {
					b.Fatal(err)
				}
			}
		})
	}
}

// TestKeepsNoElements checks that the elements of the nftables sets are computed on demand. Keeping them in
// memory would take 1,700 bytes for each of these services, and as much again after they were read back from
// the kernel.
func TestKeepsNoElements(t *testing.T) {
	testenv.Need(t, nettest.Namespace)
	const services = 1000
	s := cluster(services, 3)
	p, before := newMesh(zap.NewNop()), heap()
	t.Cleanup(func() { _ = p.Clear(ctx) })
	for _, step := range []struct {
		name string
		do   func() error
	}{
		{"the first state", func() error { return p.Set(ctx, s) }},
		{"a change", func() error { return p.Set(ctx, with(s, 7, 200)) }},
		{"a check", func() error { _, err := p.table.Verify(); return err }},
		{"a report", func() error { _, err := p.Differs(); return err }},
	} {
		if err := step.do(); err != nil {
			t.Fatal(err)
		}
		if each := (heap() - before) / services; each > 1000 {
			t.Errorf("after %s, a service takes %.0f bytes", step.name, each)
		}
	}
}

// heap returns the number of heap bytes in use after a garbage collection.
func heap() float64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return float64(m.HeapAlloc)
}
