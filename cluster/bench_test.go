package cluster

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// BenchmarkWrites creates small objects in the store of a single manager whose raft log is on disk. It
// measures the whole write path from a caller inside the daemon to the disk. "make bench-peers" compares the
// result with etcd.
func BenchmarkWrites(b *testing.B) {
	for _, writers := range []int{1, 16, 128} {
		b.Run(fmt.Sprintf("writers=%d", writers), func(b *testing.B) {
			s := store.New()
			m := startMachine(b, singleConfig(b.TempDir(), Bootstrap), s)
			m.waitLeader(b)
			s.Connect(m.Raft)
			data := bytes.Repeat([]byte("x"), 400)
			var left atomic.Int64
			left.Store(int64(b.N))
			var wg sync.WaitGroup
			before := processorTime()
			b.ResetTimer()
			for range writers {
				wg.Go(func() {
					for left.Add(-1) >= 0 {
						o := &api.Chunk{Meta: api.Meta{ID: api.NewID()}, Data: secret.NewBytes(data)}
						if err := s.Update(b.Context(), func(tx *store.Tx) error { return tx.Put(o) }); err != nil {
							b.Error(err)
							return
						}
					}
				})
			}
			wg.Wait()
			b.StopTimer()
			b.ReportMetric(float64((processorTime()-before)/time.Microsecond)/float64(b.N), "cpu-µs/write")
			b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "writes/s")
			b.ReportMetric(float64(b.N)/float64(s.View().Index), "writes/entry")
			m.stop(b)
		})
	}
}

func processorTime() time.Duration {
	var r unix.Rusage
	_ = unix.Getrusage(unix.RUSAGE_SELF, &r)
	return time.Duration(r.Utime.Nano() + r.Stime.Nano())
}

// BenchmarkApply measures writes to a raft cluster with a single voter on a real disk. BenchmarkFsync
// measures only the disk.
func BenchmarkApply(b *testing.B) {
	for _, writers := range []int{1, 16, 128} {
		b.Run(fmt.Sprintf("writers=%d", writers), func(b *testing.B) {
			m := startMember(b, singleConfig(b.TempDir(), Bootstrap))
			m.waitLeader(b)
			data := make([]byte, 400)
			work := make(chan struct{}, writers)
			var wg sync.WaitGroup
			b.ResetTimer()
			for range writers {
				wg.Go(func() {
					for range work {
						if err := m.Apply(context.Background(), data); err != nil {
							b.Error(err)
							return
						}
					}
				})
			}
			for range b.N {
				work <- struct{}{}
			}
			close(work)
			wg.Wait()
			b.StopTimer()
			b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "applies/s")
			m.stop(b)
		})
	}
}

func BenchmarkFsync(b *testing.B) {
	f, err := os.Create(filepath.Join(b.TempDir(), "file"))
	if err != nil {
		b.Fatal(err)
	}
	defer f.Close()
	data := make([]byte, 4096)
	for range b.N {
		if _, err := f.WriteAt(data, 0); err != nil {
			b.Fatal(err)
		}
		if err := f.Sync(); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "fsyncs/s")
}
