package mirror

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/task/volume/tree/treetest"
)

// TestBusyWriter runs a writer that moves amounts between accounts in two files, one of which is
// memory-mapped. In each replica, the sum of the accounts must be zero.
func TestBusyWriter(t *testing.T) {
	if testing.Short() {
		t.Skip("keeps a processor busy on three file systems")
	}
	for name, mount := range map[string]func(*testing.T) string{
		"disk":    (*testing.T).TempDir,
		"tmpfs":   func(t *testing.T) string { return treetest.Tmpfs(t, "32m") },
		"reflink": treetest.XFS,
	} {
		t.Run(name, func(t *testing.T) {
			const size = 2<<20 + 8
			base := mount(t)
			p := newPair(t, base+"/src", t.TempDir())
			open := func(name string) *os.File {
				p.write(name, make([]byte, size))
				f, err := os.OpenFile(p.src+"/"+name, os.O_RDWR, 0)
				must(t, err)
				t.Cleanup(func() { f.Close() })
				return f
			}
			written := open("written")
			mapped, err := unix.Mmap(int(open("mapped").Fd()), 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
			must(t, err)
			defer unix.Munmap(mapped)

			var paused sync.Mutex
			accounts := make([]byte, size)
			add := func(b []byte, n uint64) []byte {
				binary.LittleEndian.PutUint64(b, binary.LittleEndian.Uint64(b)+n)
				return b[:8]
			}
			transfer := func() {
				at, amount := rand.IntN(9)*(size/64*8), rand.Uint64()
				add(mapped[at:], -amount)
				if _, err := written.WriteAt(add(accounts[at:], amount), int64(at)); err != nil {
					t.Error(err)
				}
			}
			var writer sync.WaitGroup
			stop := make(chan struct{})
			defer func() { close(stop); writer.Wait() }()
			writer.Go(func() {
				for {
					select {
					case <-stop:
						return
					default:
						paused.Lock()
						transfer()
						paused.Unlock()
					}
				}
			})

			for round := range 8 {
				pause := pauseWith(func() { paused.Lock(); transfer() }, func() { transfer(); paused.Unlock() })
				_, err := p.accept(p.answer(SendOptions{SpoolDir: base, Pause: pause}), fmt.Sprint(round))
				must(t, err)
				var sum uint64
				for _, name := range []string{"written", "mapped"} {
					data, err := os.ReadFile(p.data + "/" + name)
					for must(t, err); len(data) > 0; data = data[8:] {
						sum += binary.LittleEndian.Uint64(data)
					}
				}
				if sum != 0 {
					t.Fatalf("copy %d is not one point in time", round)
				}
			}
		})
	}
}

// TestWithoutPause checks that each replica is a valid tree while files are being created and removed, and
// that the round after the last change produces an exact copy.
func TestWithoutPause(t *testing.T) {
	p := newPair(t, t.TempDir(), t.TempDir())
	for i := range 20 {
		p.write(fmt.Sprintf("a/%d/file", i), make([]byte, 4096))
		must(t, os.Link(fmt.Sprintf("%s/a/%d/file", p.src, i), fmt.Sprintf("%s/link%d", p.src, i)))
	}
	var writer sync.WaitGroup
	stop := make(chan struct{})
	writer.Go(func() {
		for from, to := p.src+"/a", p.src+"/b"; ; from, to = to, from {
			select {
			case <-stop:
				return
			default:
			}
			if err := errors.Join(os.Rename(from, to), os.WriteFile(to+"/0/file", make([]byte, rand.IntN(8192)), 0o644)); err != nil {
				t.Error(err)
			}
		}
	})
	quiet := sync.OnceFunc(func() { close(stop); writer.Wait() })
	defer quiet()
	for round := range 30 {
		_, err := p.accept(p.answer(SendOptions{Busy: true}), fmt.Sprint(round))
		must(t, err, p.Check(t.Context()))
	}
	quiet()
	_, err := p.accept(p.answer(SendOptions{}), "last")
	must(t, err)
	treetest.Same(t, p.data, treetest.Describe(t, p.src))
}
