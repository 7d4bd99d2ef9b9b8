//go:build linux

package proxy

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"syscall"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// TestSleepingService checks that clients of a service that is scaled to zero wait for its first task, except
// for clients that are not allowed to start the service.
func TestSleepingService(t *testing.T) { eachLocalhost(t, testSleepingService) }

func testSleepingService(t *testing.T, localhost string) {
	for _, protocol := range []string{"tcp", "udp"} {
		t.Run(protocol, func(t *testing.T) {
			target, published := free(t), free(t)
			p := start(t, all)
			asleep := state(protocol, published, target, false)
			asleep.Endpoints["web"].Wake = &api.Wake{Except: []netip.Prefix{netip.MustParsePrefix("127.0.0.9/32")}}
			set(t, p, asleep)

			checker := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 0, 0, 9)}}
			if protocol == "tcp" {
				c, err := checker.Dial("tcp4", fmt.Sprintf("127.0.0.1:%d", published))
				if err == nil {
					_, err = c.Read(make([]byte, 1))
				}
				if !errors.Is(err, syscall.ECONNRESET) {
					t.Errorf("a client that may not start it: %v", err)
				}
			}
			if got := p.asked.Take(); len(got) > 0 {
				t.Errorf("it started %s", got)
			}

			client, err := net.Dial(protocol, net.JoinHostPort(localhost, fmt.Sprint(published)))
			if err != nil {
				t.Fatal(err)
			}
			defer client.Close()
			if _, err := client.Write([]byte("hello")); err != nil {
				t.Fatal(err)
			}
			for len(p.asked.Take()) == 0 {
				<-p.asked.Ready
			}
			got := make(chan string, 1)
			if protocol == "tcp" {
				startTask(t, "127.0.1.1", int(target), echo("one"))
			} else {
				task, err := net.ListenPacket("udp4", fmt.Sprintf("127.0.1.1:%d", target))
				if err != nil {
					t.Fatal(err)
				}
				defer task.Close()
				go func() {
					buf := make([]byte, 64)
					n, from, err := task.ReadFrom(buf)
					if err != nil {
						return
					}
					got <- string(buf[:n])
					_, _ = task.WriteTo([]byte("one\n"), from)
				}()
			}
			awake := state(protocol, published, target, false, "127.0.1.1")
			awake.Endpoints["web"].Wake = asleep.Endpoints["web"].Wake
			set(t, p, awake)
			_ = client.SetReadDeadline(time.Now().Add(10 * time.Second))
			if who := who(t, client); who != "one" {
				t.Errorf("%s answered", who)
			}
			if protocol == "udp" && <-got != "hello" {
				t.Error("the first datagram was lost")
			}
		})
	}
}

// TestRestartingService checks that a client that connects between two tasks reaches the second one.
func TestRestartingService(t *testing.T) {
	target, published := free(t), free(t)
	startTask(t, "127.0.1.2", int(target), echo("new"))
	p := start(t, all)
	set(t, p, state("tcp", published, target, false, "127.0.1.1"))
	between := state("tcp", published, target, false)
	between.Endpoints["web"].Recovery = api.RecoveryStarting
	set(t, p, between)
	client := dialAt(t, "127.0.0.1", published)
	time.Sleep(50 * time.Millisecond) // Delay the task, so that the client has to wait for it.
	set(t, p, state("tcp", published, target, false, "127.0.1.2"))
	if got := who(t, client); got != "new" {
		t.Errorf("%q answered", got)
	}
}
