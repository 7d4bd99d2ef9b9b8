package serviceapi_test

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/controltest"
	"github.com/shoal-cluster/shoal/service/rollout/serviceapi"
)

// BenchmarkCreate measures the cost of creating a service on the leader, excluding the API server and raft.
func BenchmarkCreate(b *testing.B) {
	w := controltest.New(b)
	c := api.Clone(w.View().Cluster())
	c.AuditLog = true
	w.Put(c)
	b.ReportAllocs()
	before, n := processorTime(), 0
	for b.Loop() {
		n++
		s := controltest.Spec(fmt.Sprint("web", n))
		s.Mode.Replicated = &swarm.ReplicatedService{Replicas: new(uint64)}
		if _, err := serviceapi.Create(b.Context(), w.Control, s, ""); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64((processorTime()-before).Microseconds())/float64(b.N), "cpu-µs/op")
}

func processorTime() time.Duration {
	var r syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &r)
	return time.Duration(r.Utime.Nano() + r.Stime.Nano())
}
