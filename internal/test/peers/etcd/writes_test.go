// Package etcd benchmarks etcd for comparison with shoal.
package etcd

import (
	"fmt"
	"net/url"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"go.etcd.io/etcd/server/v3/embed"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3client"

	"peers"
)

// BenchmarkWrites writes small values to a single etcd member that keeps its log on disk. The writers run in
// the same process as etcd, as they do in the corresponding shoal benchmark.
func BenchmarkWrites(b *testing.B) {
	for _, writers := range []int{1, 16, 128} {
		b.Run(fmt.Sprintf("writers=%d", writers), func(b *testing.B) {
			c := embed.NewConfig()
			c.Dir, c.LogLevel = b.TempDir(), "panic" // etcd would otherwise log errors at every shutdown.
			own := url.URL{Scheme: "unix", Host: "peer", Path: ""}
			c.ListenPeerUrls, c.ListenClientUrls = []url.URL{own}, []url.URL{{Scheme: "unix", Host: "client"}}
			c.AdvertisePeerUrls, c.AdvertiseClientUrls = c.ListenPeerUrls, c.ListenClientUrls
			c.InitialCluster = c.InitialClusterFromName(c.Name)
			b.Chdir(c.Dir) // The Unix sockets are created in the working directory.
			e, err := embed.StartEtcd(c)
			if err != nil {
				b.Fatal(err)
			}
			defer e.Close()
			<-e.Server.ReadyNotify()
			client := v3client.New(e.Server)
			value := strings.Repeat("x", 400)
			var left atomic.Int64
			left.Store(int64(b.N))
			var wg sync.WaitGroup
			before := peers.ProcessorTime()
			b.ResetTimer()
			for range writers {
				wg.Go(func() {
					for n := left.Add(-1); n >= 0; n = left.Add(-1) {
						if _, err := client.Put(b.Context(), fmt.Sprintf("object/%025d", n), value); err != nil {
							b.Error(err)
							return
						}
					}
				})
			}
			wg.Wait()
			b.StopTimer()
			b.ReportMetric(float64((peers.ProcessorTime()-before)/time.Microsecond)/float64(b.N), "cpu-µs/write")
			b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "writes/s")
		})
	}
}
