package store

import (
	"bytes"
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// manyTasks returns a store with a service whose tasks run on 1,000 nodes.
func manyTasks(b *testing.B, tasks int) *Store {
	b.Helper()
	s := New()
	v := newView()
	put := func(o api.Object) {
		table, err := v.table(o.Kind())
		if err == nil {
			err = table.put(o)
		}
		if err != nil {
			b.Fatal(err)
		}
	}
	now := time.Now().UTC()
	r := &api.Revision{Meta: api.Meta{ID: api.NewID()}, ServiceID: api.NewID()}
	put(r)
	put(&api.Service{Meta: api.Meta{ID: r.ServiceID}, Revision: r.ID})
	nodes := make([]string, 1000)
	for i := range nodes {
		nodes[i] = api.NewID()
		put(&api.Node{Meta: api.Meta{ID: nodes[i]}})
	}
	for i := range tasks {
		t := &api.Task{
			Meta: api.Meta{ID: api.NewID(), Version: 5, CreatedAt: now, UpdatedAt: now}, ServiceID: r.ServiceID, Revision: r.ID,
			Slot: i + 1, NodeID: nodes[i%len(nodes)], DesiredState: swarm.TaskStateRunning,
			Networks: []api.Attachment{{NetworkID: "n1", Addr: netip.PrefixFrom(netip.AddrFrom4([4]byte{10, byte(i >> 16), byte(i >> 8), byte(i)}), 8)}},
		}
		t.Status = swarm.TaskStatus{Timestamp: now, State: swarm.TaskStateRunning, Message: "started", ContainerStatus: &swarm.ContainerStatus{ContainerID: fmt.Sprintf("%064x", i), PID: 4711}}
		put(t)
	}
	s.live = v
	return s
}

// BenchmarkSnapshot writes and restores the state of a cluster with 50,000 tasks.
func BenchmarkSnapshot(b *testing.B) {
	const tasks = 50_000
	s := manyTasks(b, tasks)
	var out bytes.Buffer
	b.Run("write", func(b *testing.B) {
		for b.Loop() {
			out.Reset()
			if _, err := s.View().WriteTo(&out); err != nil {
				b.Fatal(err)
			}
		}
		b.ReportMetric(float64(out.Len())/tasks, "B/task")
	})
	b.Run("restore", func(b *testing.B) {
		for b.Loop() {
			if err := New().Restore(bytes.NewReader(out.Bytes())); err != nil {
				b.Fatal(err)
			}
		}
	})
}
