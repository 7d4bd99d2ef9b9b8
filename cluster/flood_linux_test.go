package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"net"
	"os"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/internal/test/race"
	"github.com/shoal-cluster/shoal/internal/test/testenv"
)

// floodKB bounds the memory that a flood of unauthenticated connections may take.
const floodKB = 64 << 10

// residentKB returns the resident memory of this process.
func residentKB(t testing.TB) (kb int) {
	t.Helper()
	status, err := os.ReadFile("/proc/self/status")
	if err != nil {
		t.Fatal(err)
	}
	_, rest, _ := bytes.Cut(status, []byte("VmRSS:"))
	if _, err := fmt.Sscan(string(rest), &kb); err != nil {
		t.Fatal(err)
	}
	return kb
}

// idle opens a TCP connection from a loopback address and sends nothing. It returns a raw file descriptor, so
// that the memory measured by the test belongs only to the listening side.
func idle(from [4]byte, port int) (fd int, err error) {
	fd, err = unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return -1, err
	}
	err = errors.Join(
		unix.Bind(fd, &unix.SockaddrInet4{Addr: from}),
		unix.Connect(fd, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}, Port: port}),
	)
	if err != nil {
		_ = unix.Close(fd)
		return -1, err
	}
	return fd, nil
}

// TestIdleStrangersHurtNobody opens ten thousand unauthenticated connections that send nothing, and keeps
// opening more. The connections come from so many IP addresses that no address reaches the per-address limit.
// Nodes must still be able to connect, and memory use must stay bounded.
func TestIdleStrangersHurtNobody(t *testing.T) {
	if race.Enabled {
		t.Skip("limits time and memory, which the race detector multiplies")
	}
	const many = 10000
	var limit unix.Rlimit
	if err := unix.Getrlimit(unix.RLIMIT_NOFILE, &limit); err != nil {
		t.Fatal(err)
	}
	testenv.Need(t, testenv.Variant("a limit of more than 10,000 open files", limit.Cur >= many+2*maxUnauth))
	home := newAuthority(t, "c1")
	p := startPort(t, PortConfig{Credentials: home.issue("m1", ca.RoleManager, time.Now())})
	echo(t, p.Listener(ProtocolGossip), "hello")
	port := p.Addr().(*net.TCPAddr).Port
	before := residentKB(t)

	var fds []int
	defer func() {
		for _, fd := range fds {
			_ = unix.Close(fd)
		}
	}()
	flood := func(n int) {
		for range n {
			i := len(fds)
			fd, err := idle([4]byte{127, 1, byte(i / 20 / 250), byte(1 + i/20%250)}, port)
			if err != nil {
				t.Errorf("idle connection %d: %v", i, err)
				return
			}
			fds = append(fds, fd)
		}
	}
	flood(many / 2)

	from := NewPort(PortConfig{Credentials: home.issue("w1", ca.RoleWorker, time.Now())})
	var slowest time.Duration
	var nodes sync.WaitGroup
	flooded := make(chan struct{})
	enter := func() error {
		conn, err := from.Dial(deadline(t), p.Addr().String(), ProtocolGossip, ca.Peer{})
		if err != nil {
			return err
		}
		defer conn.Close()
		got, err := says(conn)
		if got != "hello" {
			return fmt.Errorf("it heard %q: %w", got, err)
		}
		return nil
	}
	nodes.Go(func() {
		for in := 0; ; in++ {
			begin := time.Now()
			// At tens of thousands of connections per second, the listener may drop a connection during its
			// handshake. Real nodes retry, so the test retries too.
			for err := enter(); err != nil; err = enter() {
				if time.Since(begin) > 5*time.Second {
					t.Errorf("a node was kept out: %v", err)
					return
				}
			}
			slowest = max(slowest, time.Since(begin))
			select {
			case <-flooded:
				if in >= 20 {
					return
				}
			default:
			}
		}
	})
	flood(many / 2)
	close(flooded)
	nodes.Wait()

	grown := residentKB(t) - before
	t.Logf("%d idle connections: %d KB more, a node got in within %s", len(fds), grown, slowest)
	if grown > floodKB {
		t.Errorf("memory grew by %d KB", grown)
	}
	if kept := p.unauth.Len(); kept > maxUnauth {
		t.Errorf("%d strangers are kept", kept)
	}
}
