package mirror

import (
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"testing"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/task/volume/tree/treetest"
)

// round runs one replication round over TCP with a newly opened replica, and reports its results.
func round(b *testing.B, p *pair) {
	p.reopen()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	must(b, err)
	defer l.Close()
	var group errgroup.Group
	group.Go(func() error {
		conn, err := l.Accept()
		if err == nil {
			defer conn.Close()
			_, err = Send(b.Context(), conn, conn, p.src, SendOptions{Pause: pauseWith(func() {}, func() {})})
		}
		return err
	})
	conn, err := net.Dial("tcp", l.Addr().String())
	must(b, err)
	defer conn.Close()
	must(b, p.WriteIndex(b.Context(), conn, 0))
	stats, err := p.Receive(b.Context(), conn)
	must(b, err, p.Commit("v"), group.Wait())
	b.ReportMetric(float64(stats.Sent)/1e6, "MB-sent")
	b.ReportMetric(stats.Pause.Seconds()*1000, "ms-paused")
}

// rounds benchmarks one replication round after each call of prepare.
func rounds(b *testing.B, p *pair, name string, prepare func()) {
	b.Run(name, func(b *testing.B) {
		for b.Loop() {
			b.StopTimer()
			prepare()
			unix.Sync()
			b.StartTimer()
			round(b, p)
		}
	})
}

func BenchmarkLargeFile(b *testing.B) {
	const size, page = 1 << 30, 8 << 10
	p := newPair(b, b.TempDir(), b.TempDir())
	f, err := os.Create(p.src + "/db")
	must(b, err)
	random := rand.NewChaCha8([32]byte{})
	_, err = io.CopyBuffer(struct{ io.Writer }{f}, io.LimitReader(random, size), make([]byte, 1<<20))
	must(b, err)
	change := func(offset, length int64) {
		_, err := io.CopyN(io.NewOffsetWriter(f, offset), random, length)
		must(b, err)
	}
	measure := func(name string, prepare func()) {
		rounds(b, p, name, func() {
			f, err = os.OpenFile(f.Name(), os.O_WRONLY, 0)
			must(b, err)
			prepare()
			must(b, f.Close())
		})
	}
	must(b, f.Close())
	measure("first", func() { must(b, os.RemoveAll(p.dir)) })
	measure("1% in one range", func() { change(size/2, size/100) })
	measure("1% in scattered pages", func() {
		for range size / page / 100 {
			change(rand.Int64N(size/page)*page, page)
		}
	})
}

func BenchmarkSmallFiles(b *testing.B) {
	p := newPair(b, b.TempDir(), b.TempDir())
	for i := range 100_000 {
		p.write(fmt.Sprintf("%d/%d", i/100, i), treetest.Bytes(byte(i), 2000))
	}
	rounds(b, p, "first", func() { must(b, os.RemoveAll(p.dir)) })
	rounds(b, p, "unchanged", func() {})
}
