package simnet

import (
	"bytes"
	"context"
	"io"
	"net"
	"os"
	"strconv"
	"syscall"
	"testing"
	"time"

	"golang.org/x/net/nettest"

	"github.com/shoal-cluster/shoal/cluster/lib/hostnet"
)

// TestConnFollowsTheContractOfNetConn uses the real clock, because nettest starts subtests, which synctest forbids.
func TestConnFollowsTheContractOfNetConn(t *testing.T) {
	nettest.TestConn(t, func() (net.Conn, net.Conn, func(), error) {
		l := newLAN(t)
		for _, path := range l.a.host.links {
			path.latency, path.back.latency = 0, 0
		}
		a, b := l.connect()
		return a, b, func() {
			l.a.Kill()
			l.b.Kill()
		}, nil
	})
}

func TestLatencyDependsOnSeedAndHosts(t *testing.T) {
	seen := map[time.Duration]bool{}
	for seed := range uint64(50) {
		d := New(seed).latencyBetween("a", "b")
		if d < minLatency || d > maxLatency || d != New(seed).latencyBetween("b", "a") {
			t.Fatalf("seed %d: latency %s is out of range, or differs between the directions", seed, d)
		}
		seen[d] = true
	}
	if len(seen) < 45 {
		t.Errorf("50 seeds gave only %d latencies", len(seen))
	}
	onLAN(t, func(l lan) {
		a, b := l.connect()
		start := time.Now()
		l.write(a, "x")
		l.expect(b, "x")
		if got, want := time.Since(start), l.latencyBetween("a", "b"); got != want {
			l.Errorf("data took %s, want %s", got, want)
		}
	})
}

func TestListenAddresses(t *testing.T) {
	onLAN(t, func(l lan) {
		everywhere := l.listen(l.a, "[::]:80")
		for to, from := range map[string]string{addrA: "198.18.0.1", "localhost:80": "127.0.0.1"} {
			dialed := l.dial(l.a, to)
			accepted, err := everywhere.Accept()
			l.must(err)
			if got := accepted.RemoteAddr().(*net.TCPAddr); got.IP.String() != from || got.String() != dialed.LocalAddr().String() {
				l.Errorf("a connection from %s to %s came from %s", dialed.LocalAddr(), to, got)
			}
		}
		for addr, want := range map[string]error{addrA: syscall.EADDRINUSE, ":80": syscall.EADDRINUSE, addrB: syscall.EADDRNOTAVAIL} {
			_, err := l.a.Listen(l.Context(), "tcp", addr)
			l.fails(err, want)
		}
		l.listen(l.b, "127.0.0.1:80")
		_, err := l.a.Dial(l.Context(), "tcp", addrB)
		l.fails(err, syscall.ECONNREFUSED)

		free := l.listen(l.b, "198.18.0.2:0")
		waiting := l.dial(l.a, free.Addr().String())
		l.must(free.Close())
		l.readFails(waiting, syscall.ECONNRESET)
	})
}

func TestDialFailures(t *testing.T) {
	for _, c := range []struct {
		name, to string
		fault    func(l lan)
		timeout  time.Duration
		want     error
		after    time.Duration
	}{
		{"closed port", addrB, func(lan) {}, time.Hour, syscall.ECONNREFUSED, 0},
		{"other subnet", "192.0.2.1:80", func(lan) {}, time.Hour, syscall.ENETUNREACH, 0},
		{"no such host", "198.18.0.9:80", func(lan) {}, time.Hour, syscall.ETIMEDOUT, 127 * time.Second},
		{"no power", addrB, func(l lan) { l.b.host.PowerOff() }, time.Hour, syscall.ETIMEDOUT, 127 * time.Second},
		{"answers are lost", addrB, func(l lan) { l.Cut("b", "a") }, 5 * time.Second, context.DeadlineExceeded, 5 * time.Second},
		{"third SYN arrives", addrB, func(l lan) {
			l.Cut("a", "b")
			time.AfterFunc(1500*time.Millisecond, l.ReconnectAll)
		}, time.Hour, syscall.ECONNREFUSED, 3 * time.Second},
		{"killed while dialing", "198.18.0.9:80", func(l lan) { time.AfterFunc(2*time.Second, l.a.Kill) }, time.Hour, net.ErrClosed, 2 * time.Second},
	} {
		t.Run(c.name, func(t *testing.T) {
			onLAN(t, func(l lan) {
				ctx, cancel := context.WithTimeout(l.Context(), c.timeout)
				defer cancel()
				c.fault(l)
				start := time.Now()
				_, err := l.a.Dial(ctx, "tcp", c.to)
				l.fails(err, c.want)
				l.took(start, c.after)
			})
		})
	}
}

func TestCloseWriteKeepsTheOtherDirection(t *testing.T) {
	onLAN(t, func(l lan) {
		a, b := l.connect()
		l.write(a, "question")
		l.must(a.(*conn).CloseWrite())
		if got, err := io.ReadAll(b); string(got) != "question" || err != nil {
			l.Fatalf("read %q, %v", got, err)
		}
		_, err := a.Write([]byte("x"))
		l.fails(err, syscall.EPIPE)
		l.write(b, "answer")
		l.expect(a, "answer")
	})
}

func TestWriteToClosedPeerFailsTheSecondTime(t *testing.T) {
	onLAN(t, func(l lan) {
		a, b := l.connect()
		l.must(b.Close())
		l.write(a, "x")
		time.Sleep(2 * maxLatency)
		_, err := a.Write([]byte("x"))
		l.fails(err, syscall.EPIPE)
	})
}

func TestResets(t *testing.T) {
	for name, end := range map[string]func(l lan, b net.Conn){
		"linger 0":    func(_ lan, b net.Conn) { hostnet.Reset(b) },
		"unread data": func(l lan, b net.Conn) { l.must(b.Close()) },
		"kill":        func(l lan, _ net.Conn) { l.b.Kill() },
	} {
		t.Run(name, func(t *testing.T) {
			onLAN(t, func(l lan) {
				a, b := l.connect()
				if name == "unread data" {
					l.write(a, "x")
					time.Sleep(maxLatency)
				}
				start := time.Now()
				l.write(b, "last words")
				end(l, b)
				l.expect(a, "last words")
				l.readFails(a, syscall.ECONNRESET)
				l.took(start, 0)
				l.readFails(b, net.ErrClosed)
			})
		})
	}
}

func TestWriteBlocksUntilThePeerReads(t *testing.T) {
	onLAN(t, func(l lan) {
		a, b := l.connect()
		l.must(a.SetWriteDeadline(time.Now().Add(time.Hour)))
		n, err := a.Write(make([]byte, 2*bufferSize))
		l.fails(err, os.ErrDeadlineExceeded)
		if n != bufferSize {
			l.Fatalf("wrote %d bytes, want %d", n, bufferSize)
		}
		l.must(a.SetWriteDeadline(time.Time{}))
		time.AfterFunc(time.Second, func() { _, _ = b.Read(make([]byte, 1)) })
		start := time.Now()
		l.write(a, "x")
		l.took(start, time.Second)
	})
}

func TestBlockedReadFollowsAMovedDeadline(t *testing.T) {
	for _, moved := range []time.Duration{2 * time.Second, 9 * time.Second} {
		onLAN(t, func(l lan) {
			a, _ := l.connect()
			start := time.Now()
			l.must(a.SetReadDeadline(start.Add(5 * time.Second)))
			time.AfterFunc(time.Second, func() { _ = a.SetReadDeadline(start.Add(moved)) })
			l.readFails(a, os.ErrDeadlineExceeded)
			l.took(start, moved)
		})
	}
}

func TestDataArrivesWithTheNextRetransmission(t *testing.T) {
	onLAN(t, func(l lan) {
		a, b := l.connect()
		l.Cut("a", "b")
		if l.Reaches("b", "a") {
			l.Error("Reaches ignores the direction back")
		}
		start := time.Now()
		l.write(a, "one ")
		time.Sleep(3100 * time.Millisecond) // Retransmissions arrive after 0.2, 0.6, 1.4, 3 and 6.2 seconds.
		l.Reconnect("a", "b")
		l.write(a, "two")
		l.expect(b, "one two")
		l.took(start, 6200*time.Millisecond)
		start = time.Now()
		l.write(a, "three")
		l.expect(b, "three")
		l.took(start, 0)
	})
}

func TestLostAcknowledgmentsStallTheSender(t *testing.T) {
	onLAN(t, func(l lan) {
		a, b := l.connect()
		l.Cut("b", "a")
		start := time.Now()
		l.write(a, "one")
		l.expect(b, "one")
		l.took(start, 0)
		time.AfterFunc(time.Second, l.ReconnectAll)
		l.write(a, "two")
		l.expect(b, "two")
		l.took(start, 1400*time.Millisecond)
	})
}

func TestSilentPeerTimesOut(t *testing.T) {
	for data, after := range map[string]time.Duration{"": 150 * time.Second, "unacknowledged": 924600 * time.Millisecond} {
		onLAN(t, func(l lan) {
			a, b := l.connect()
			start := time.Now()
			l.b.host.PowerOff()
			l.readFails(b, net.ErrClosed)
			l.write(a, data)
			l.readFails(a, syscall.ETIMEDOUT)
			l.took(start, after)
		})
	}
}

func TestRebootedHostResetsOldConnections(t *testing.T) {
	for data, after := range map[string]time.Duration{"": keepAliveInterval, "x": 0} {
		onLAN(t, func(l lan) {
			a, _ := l.connect()
			start := time.Now()
			l.b.host.PowerOff()
			l.b.host.PowerOn()
			l.write(a, data)
			l.readFails(a, syscall.ECONNRESET)
			l.took(start, after)
		})
	}
}

func TestKillFreesPortsAndFailsLaterCalls(t *testing.T) {
	onLAN(t, func(l lan) {
		listener := l.listen(l.b, addrB)
		l.b.Pause()
		time.AfterFunc(time.Second, l.b.Kill)
		_, err := listener.Accept()
		l.fails(err, net.ErrClosed)
		_, err = l.b.Listen(l.Context(), "tcp", addrB)
		l.fails(err, net.ErrClosed)
		_, err = l.b.Dial(l.Context(), "tcp", addrA)
		l.fails(err, net.ErrClosed)
		l.listen(l.b.host.NewProcess(), addrB)
	})
}

func TestPausedProcessStillHasAKernel(t *testing.T) {
	for name, call := range map[string]func(l lan, b net.Conn){
		"read":  func(l lan, b net.Conn) { l.expect(b, "x") },
		"write": func(l lan, b net.Conn) { l.write(b, "x") },
		"close": func(l lan, b net.Conn) { l.must(b.Close()) },
		"dial":  func(l lan, _ net.Conn) { l.dial(l.b, addrB) },
	} {
		t.Run(name, func(t *testing.T) {
			onLAN(t, func(l lan) {
				a, b := l.connect()
				l.listen(l.b, addrB)
				start := time.Now()
				l.b.Pause()
				time.AfterFunc(time.Hour, l.b.Resume)
				l.dial(l.a, addrB)
				l.write(a, "x")
				l.took(start, 0)
				call(l, b)
				l.took(start, time.Hour)
			})
		})
	}
}

func TestDisturbedStreamStaysInOrder(t *testing.T) {
	onLAN(t, func(l lan) {
		a, b := l.connect()
		l.Disturb(0.2, 50*time.Millisecond)
		var want []byte
		for i := range 2000 {
			part := strconv.Itoa(i)
			want = append(want, part...)
			l.write(a, part)
			time.Sleep(5 * time.Millisecond)
		}
		l.must(a.Close())
		if got, err := io.ReadAll(b); !bytes.Equal(got, want) || err != nil {
			l.Fatalf("read %d bytes (%v) that differ from the %d written bytes", len(got), err, len(want))
		}
	})
}

func TestMessagesDoNotAllocate(t *testing.T) {
	onLAN(t, func(l lan) {
		a, b := l.connect()
		message := make([]byte, 100)
		allocations := testing.AllocsPerRun(1000, func() {
			l.must(b.SetDeadline(time.Now().Add(time.Second)))
			_, err := a.Write(message)
			l.must(err)
			_, err = b.Read(message)
			l.must(err)
		})
		if allocations > 1 { // The runtime allocates once to start the timer's function.
			l.Errorf("a message takes %v allocations", allocations)
		}
	})
}
