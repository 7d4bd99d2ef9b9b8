package mirror

import (
	"context"
	"math/rand/v2"
	"os"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"shoal/internal/test/repeat"
	"shoal/task/volume/tree"
	"shoal/task/volume/tree/treetest"
)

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
