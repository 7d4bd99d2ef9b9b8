//go:build linux

package meshtest

import (
	"net"
	"runtime"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// BenchmarkMeter compares requests through the routing mesh with and without the traffic counters for
// published ports, and reports the lower quartiles. Both ends of the connection run in one thread. The kernel
// delivers each packet during the send call, so the thread's CPU time is the entire cost of a request, apart
// from the work that real clients and servers would do.
func BenchmarkMeter(b *testing.B) {
	c := newBed(b, 2)
	c.network("ing", "10.0.0.0/24", ingress)
	one, two := c.nodes[0], c.nodes[1]
	to := c.idle(two, "ing", "10.0.0.12/24", "to")
	c.service("s", "ing", "10.0.0.100", 8080, "to")
	c.sync()
	ln := to.Listen(":80")
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	for _, way := range []struct{ name, at string }{{"by its node", two.at(8080)}, {"by the other", one.at(8080)}} {
		b.Run(way.name, func(b *testing.B) {
			costs := map[bool][]float64{} // keyed by whether the traffic counters are enabled
			for i := 0; b.Loop(); i++ {
				for _, count := range []bool{i%2 == 0, i%2 != 0} {
					c.sync()
					for _, n := range c.nodes {
						if !count {
							n.post("/unmetered", nil)
						}
					}
					costs[count] = append(costs[count], requests(b, c.client, way.at, ln, 50)...)
				}
			}
			with, without := quartile(costs[true]), quartile(costs[false])
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(without, "ns/request")
			b.ReportMetric(with, "ns/counted-request")
			b.ReportMetric(100*(with/without-1), "%-more")
		})
	}
}

func quartile(xs []float64) float64 {
	slices.Sort(xs)
	return xs[len(xs)/4]
}

// requests measures the cost in nanoseconds of a 100-byte request with a 100-byte response. It returns
// several averages, each over a hundred requests.
func requests(b *testing.B, client place, at string, ln net.Listener, averages int) (cost []float64) {
	b.Helper()
	here, err := dial(client, "tcp", at, patient)
	if err != nil {
		b.Fatal(err)
	}
	defer func() { _ = here.Close() }()
	there, err := ln.Accept()
	if err != nil {
		b.Fatal(err)
	}
	defer func() { _ = there.Close() }()
	const each = 100
	buf := make([]byte, 100)
	from, to := blocking(b, here), blocking(b, there)
	for range averages {
		start := threadTime(b)
		for range each {
			for _, step := range []func() (int, error){
				func() (int, error) { return unix.Write(from, buf) }, func() (int, error) { return unix.Read(to, buf) },
				func() (int, error) { return unix.Write(to, buf) }, func() (int, error) { return unix.Read(from, buf) },
			} {
				if n, err := step(); n != len(buf) {
					b.Fatalf("%d bytes were carried: %v", n, err)
				}
			}
		}
		cost = append(cost, float64(threadTime(b)-start)/each)
	}
	return cost
}

// blocking returns a file descriptor for a connection in blocking mode, which bypasses the Go runtime's
// network poller.
func blocking(b *testing.B, c net.Conn) int {
	b.Helper()
	f, err := c.(*net.TCPConn).File()
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = f.Close() })
	return int(f.Fd())
}

// threadTime returns the CPU time of this thread.
func threadTime(b *testing.B) time.Duration {
	b.Helper()
	var ts unix.Timespec
	if err := unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &ts); err != nil {
		b.Fatal(err)
	}
	return time.Duration(ts.Nano())
}
