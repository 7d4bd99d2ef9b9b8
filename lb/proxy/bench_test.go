package proxy

import (
	"io"
	"net"
	"testing"
	"time"

	"go.uber.org/zap"
)

// BenchmarkConnection opens a connection, sends a request and reads the whole response, both directly to the
// task and through the userspace proxy.
func BenchmarkConnection(b *testing.B) {
	port, target := free(b), free(b)
	startTask(b, "127.0.0.2", int(target), func(c *net.TCPConn) {
		var request [100]byte
		if _, err := io.ReadFull(c, request[:]); err == nil {
			_, _ = c.Write(make([]byte, 1000))
		}
	})
	p := newMesh(zap.NewNop(), all)
	runPlane(b, p)
	set(b, p, state("tcp", port, target, false, "127.0.0.2"))
	for _, way := range []struct {
		name string
		to   net.TCPAddr
	}{
		{"direct", net.TCPAddr{IP: net.IPv4(127, 0, 0, 2), Port: int(target)}},
		{"plane", net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: int(port)}},
	} {
		b.Run(way.name, func(b *testing.B) {
			b.RunParallel(func(pb *testing.PB) {
				for pb.Next() {
					c, err := net.DialTCP("tcp4", nil, &way.to)
					if err != nil {
						b.Error(err)
						return
					}
					_ = c.SetDeadline(time.Now().Add(time.Minute))
					if _, err := c.Write(make([]byte, 100)); err != nil {
						b.Error(err)
					}
					if n, err := io.Copy(io.Discard, c); n != 1000 || err != nil {
						b.Errorf("read %d bytes: %v", n, err)
					}
					_ = c.Close()
				}
			})
		})
	}
}
