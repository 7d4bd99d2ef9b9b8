package orchestrator

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"runtime"
	"testing"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// million returns a network that has grown to a million IP addresses, and one task for each address.
func million(b *testing.B) (*api.Network, []*api.Task) {
	b.Helper()
	n := &api.Network{Meta: api.Meta{ID: "ingress"}}
	at, total := uint32(10<<24), 0
	for total <= 1<<20 {
		bits := 24
		for 4<<(33-bits) <= total {
			bits--
		}
		p := netip.PrefixFrom(netip.AddrFrom4([4]byte(binary.BigEndian.AppendUint32(nil, at))), bits)
		n.Subnets = append(n.Subnets, api.Subnet{Prefix: p, Gateway: p.Addr().Next()})
		at, total = at+1<<(32-bits), total+1<<(32-bits)
	}
	l := newLeases(zap.NewNop())
	l.setNetwork(n)
	tasks := make([]*api.Task, 1_000_000)
	for i := range tasks {
		a, err := l.next(n.ID)
		if err != nil {
			b.Fatal(err)
		}
		tasks[i] = &api.Task{Meta: api.Meta{ID: fmt.Sprintf("%025d", i)}, Networks: []api.Attachment{{NetworkID: n.ID, Addr: a}}}
	}
	return n, tasks
}

func allocated() uint64 {
	var m runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}

// BenchmarkMillionLeases measures the cost for a new leader to load a million IP address leases, and the cost
// of allocating one more address afterwards.
func BenchmarkMillionLeases(b *testing.B) {
	n, tasks := million(b)
	var l *leases
	b.Run("start", func(b *testing.B) {
		before := allocated()
		for b.Loop() {
			l = newLeases(zap.NewNop())
			l.setNetwork(n)
			for _, t := range tasks {
				l.set(t.ID, taskLeases(t))
			}
		}
		b.ReportMetric(float64(allocated()-before)/float64(len(tasks)), "bytes/address")
	})
	v := store.New().View()
	nets := []wantedNetwork{{id: n.ID}}
	b.Run("one more", func(b *testing.B) {
		for b.Loop() {
			l.begin(v)
			if _, err := l.attach("more", nets); err != nil {
				b.Fatal(err)
			}
			l.set("more", nil)
		}
	})
	b.Run("another network", func(b *testing.B) {
		other := &api.Network{Meta: api.Meta{ID: "other"}, Subnets: []api.Subnet{{Prefix: netip.MustParsePrefix("10.200.0.0/24")}}}
		for b.Loop() {
			l.setNetwork(other)
			l.removeNetwork(other.ID)
		}
	})
}
