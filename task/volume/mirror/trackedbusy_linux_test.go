package mirror

import (
	"context"
	"math/rand/v2"
	"os"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/internal/test/repeat"
	"github.com/shoal-cluster/shoal/task/volume/tree"
	"github.com/shoal-cluster/shoal/task/volume/tree/treetest"
)

// BenchmarkBusyTable measures the rounds for a file of 256 MiB with 200 scattered writes, with and without write tracking.
func BenchmarkBusyTable(b *testing.B) {
	const size = 256 << 20
	p := newPair(b, b.TempDir(), b.TempDir())
	table := make([]byte, size)
	p.write("table", table)
	must(b, os.Mkdir(p.data, 0o755), os.WriteFile(p.data+"/table", table, 0o644)) // This spares the first transfer.
	f, err := os.OpenFile(p.src+"/table", os.O_WRONLY, 0)
	must(b, err, f.Sync())
	defer func() { must(b, f.Close()) }()
	write := func() {
		_, err := f.WriteAt(treetest.Bytes(byte(rand.Int()), page), rand.Int64N(size/page)*page)
		must(b, err)
	}
	for name, hashes := range map[string]*tree.HashCache{"untracked": nil, "tracked": tree.NewHashCache(watcherOf(b, p.src))} {
		o := SendOptions{History: &History{Hashes: hashes}, Pause: pauseWith(write, func() {})}
		b.Run(name, func(b *testing.B) {
			round := func() time.Duration {
				for range 200 {
					write()
				}
				answer, _, err := p.trackedAnswer(o)
				must(b, err)
				stats, err := p.accept(answer, "1")
				must(b, err)
				return stats.Pause
			}
			round()
			var paused time.Duration
			for b.Loop() {
				paused += round()
			}
			b.ReportMetric(paused.Seconds()*1000/float64(b.N), "ms-paused/op")
		})
	}
}

// TestTrackedBusyWriters lets buffered and direct writes race with the passes. Sending is slow, so the passes do not catch up,
// and use the spool.
func TestTrackedBusyWriters(t *testing.T) {
	const size = 8 << 20
	p := newPair(t, treetest.Ext4(t), treetest.Tmpfs(t, "128m"))
	o := SendOptions{History: &History{Hashes: tree.NewHashCache(watcherOf(t, p.src))}}
	var paused sync.RWMutex
	var writers sync.WaitGroup
	defer writers.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	for name, flag := range map[string]int{"buffered": 0, "direct": unix.O_DIRECT} {
		p.write(name, make([]byte, size))
		f, err := os.OpenFile(p.src+"/"+name, os.O_WRONLY|flag, 0)
		must(t, err)
		data, err := unix.Mmap(-1, 0, 2*page, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_ANON|unix.MAP_PRIVATE)
		must(t, err)
		t.Cleanup(func() { must(t, f.Close(), unix.Munmap(data)) })
		writers.Go(func() {
			random := rand.NewChaCha8([32]byte{name[0]})
			for n := 0; ctx.Err() == nil; n++ {
				_, _ = random.Read(data)
				paused.RLock()
				_, err := f.WriteAt(data, int64(random.Uint64()%(size/page))*page)
				paused.RUnlock()
				if err != nil {
					t.Error(err)
					return
				}
				if n%4 == 0 {
					time.Sleep(time.Millisecond)
				}
			}
		})
	}
	var want []string
	o.Progress = func(int64) { time.Sleep(100 * time.Microsecond) }
	o.Pause = pauseWith(paused.Lock, func() {
		defer paused.Unlock()
		want = treetest.Describe(t, p.src)
	})
	for range repeat.Times(2, 5, 50) {
		answer, _, err := p.trackedAnswer(o)
		must(t, err)
		_, err = p.accept(answer, "1")
		must(t, err)
		p.has("1", want)
	}
}
