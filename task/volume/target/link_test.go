package target_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"math"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/backupservers"
	"github.com/shoal-cluster/shoal/task/volume/target"
)

// link is a TCP proxy that simulates a stalled network. After forwarding budget bytes, it silently drops all
// data on the current connection. If staysDown is set, it also drops the data of later connections.
type link struct {
	budget    atomic.Int64
	staysDown atomic.Bool
}

func (l *link) listen(t *testing.T, to string) string {
	listener, err := net.Listen("tcp", loopback)
	check(t, err)
	l.budget.Store(math.MaxInt64)
	t.Cleanup(func() { listener.Close() })
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			server, err := net.Dial("tcp", to)
			if err != nil {
				return
			}
			context.AfterFunc(t.Context(), func() { client.Close(); server.Close() })
			cut := new(atomic.Bool)
			go l.forward(client, server, cut)
			go l.forward(server, client, cut)
		}
	}()
	return listener.Addr().String()
}

func (l *link) forward(to io.Writer, from io.Reader, cut *atomic.Bool) {
	for buf := make([]byte, 32<<10); ; {
		n, err := from.Read(buf)
		if err != nil || cut.Load() {
			return
		}
		if l.budget.Add(-int64(n)) < 0 {
			if cut.Store(true); !l.staysDown.Load() {
				l.budget.Store(math.MaxInt64)
			}
			return
		}
		to.Write(buf[:n])
	}
}

func TestCutLink(t *testing.T) {
	t.Parallel()
	for name, through := range map[string]func(*testing.T, *link) target.Config{
		"ssh": func(t *testing.T, l *link) target.Config {
			s := backupservers.SSH(t, loopback)
			s.Config.URL = strings.Replace(s.Config.URL, s.Address, l.listen(t, s.Address), 1)
			return s.Config
		},
		"s3": func(t *testing.T, l *link) target.Config {
			c := backupservers.S3(t, loopback)
			c.S3Endpoint = "http://" + l.listen(t, strings.TrimPrefix(c.S3Endpoint, "http://"))
			return c
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			var l link
			ctx, data := t.Context(), random(2<<20)
			s, err := target.OpenWithStall(ctx, through(t, &l), 700*time.Millisecond)
			check(t, err)
			defer s.Close()

			l.budget.Store(1 << 20)
			check(t, s.Put(ctx, "a", data))
			l.budget.Store(1 << 20)
			if got, err := s.Get(ctx, "a", 0, 4<<20); err != nil || !bytes.Equal(got, data) {
				t.Fatalf("after a cut: %d bytes, %v", len(got), err)
			}

			l.staysDown.Store(true)
			l.budget.Store(1 << 20)
			if err := s.Put(ctx, "a", random(2<<20)); err == nil {
				t.Fatal("wrote without a link")
			}
			short, cancel := context.WithTimeout(ctx, 10*time.Millisecond)
			defer cancel()
			if _, err := s.List(short, "."); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("canceled call: %v", err)
			}
			l.budget.Store(math.MaxInt64)
			if got, err := s.Get(ctx, "a", 0, 4<<20); err != nil || !bytes.Equal(got, data) {
				t.Errorf("after a failed replacement: %d bytes, %v", len(got), err)
			}
		})
	}
}
