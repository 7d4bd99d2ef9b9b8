package e2e

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
	"github.com/shoal-cluster/shoal/internal/test/testbed/webapp"
	"github.com/shoal-cluster/shoal/network/netkit"
)

// longLoadInterval is the interval for a load generator that runs for many seconds. With its four kinds of
// connections, the load generator then sends 100 requests per second.
const longLoadInterval = 40 * time.Millisecond

// startBrowserLoad requests a URL with an HTTP client at longLoadInterval, until the load generator is stopped or the
// test ends.
func startBrowserLoad(t *testing.T, c *http.Client, page string) *load {
	ctx, stop := context.WithCancel(t.Context())
	l := &load{stop: stop, interval: longLoadInterval, seen: map[string]int{}}
	l.wait.Go(func() { l.run(ctx, c, page) })
	t.Cleanup(l.end)
	return l
}

// dialer returns a function that opens connections from the container's network namespace. Unlike a command in the
// container, it starts no process. It accepts only IP addresses, and its timeout is askTimeout.
func (p spot) dialer(t *testing.T) func(ctx context.Context, network, address string) (net.Conn, error) {
	t.Helper()
	engine, err := p.host.EnginePID()
	if err != nil {
		t.Fatal(err)
	}
	// The engine reports the PID that the container has in the test host, so look it up in that host's /proc.
	namespace, err := os.Open(fmt.Sprintf("/proc/%d/root/proc/%d/ns/net", engine, inspect(t, p.host, p.id).State.Pid))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = namespace.Close() })
	return func(ctx context.Context, network, address string) (conn net.Conn, err error) {
		err = netkit.OnOwnThread(func() (err error) {
			if err := unix.Setns(int(namespace.Fd()), unix.CLONE_NEWNET); err != nil {
				return fmt.Errorf("enter the network namespace of %s: %w", p.name(), err)
			}
			conn, err = (&net.Dialer{Timeout: askTimeout}).DialContext(ctx, network, address)
			return err
		})
		return conn, err
	}
}

// reachEachOther waits until each of the containers can request a path from all of them, on a network.
func reachEachOther(t *testing.T, spots []spot, network, path string) {
	t.Helper()
	var questions []webapp.Question
	for _, to := range spots {
		questions = append(questions, webapp.Question{"get", "http://" + to.addrs[network] + path})
	}
	testbed.Eventually(t, patience, func() error {
		replies, err := talkFromAll(t, spots, questions...)
		if err != nil {
			return err
		}
		for i, from := range spots {
			for j, r := range replies[i] {
				if r.Error != "" {
					return fmt.Errorf("%v from %s: %s", questions[j], from.host.Name, r.Error)
				}
			}
		}
		return nil
	})
}
