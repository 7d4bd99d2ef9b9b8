package rpc

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
)

// reach is a fake gossip layer in which the test controls which hosts are unreachable.
type reach struct {
	news notify.Chan
	mu   sync.Mutex
	lost map[string]bool
}

func (r *reach) Unreachable(id string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.lost[id]
}

func (r *reach) Watch() (<-chan struct{}, func()) { return r.news, func() {} }

func (r *reach) set(id string, lost bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.lost[id] = lost
	r.news.Notify()
}

// TestLeaderLost checks that a worker stops using a leader whose host is unreachable, and asks another manager.
func TestLeaderLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &reach{news: notify.NewChan(), lost: map[string]bool{"m1": true}}
		managers := NewManagers([]swarm.Peer{{NodeID: "m1", Addr: "192.0.2.1:1"}, {NodeID: "m2", Addr: "192.0.2.2:1"}})
		c := NewClient(ClientConfig{Cluster: &cluster.Node{}, Managers: managers, Hosts: nowhere{}, Reach: r})
		managers.Moved("m1", "192.0.2.1:1")
		asks := func(why, want string) {
			t.Helper()
			if _, base, err := c.LeaderTransport(t.Context()); err != nil || base != "https://"+want {
				t.Errorf("%s: asks %s (%v), want %s", why, base, err, want)
			}
		}
		asks("the leader is lost", "192.0.2.2:1")

		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- c.LeaderLost(ctx) }()
		lasts := func(why string) {
			t.Helper()
			synctest.Wait()
			if len(ended) > 0 {
				t.Fatalf("%s: %v", why, <-ended)
			}
		}
		lasts("nothing is wrong")
		r.set("m1", false)
		r.set("m1", true)
		lasts("another manager is lost")
		r.set("m2", true)
		if err := <-ended; err == nil || errors.Is(err, context.Canceled) {
			t.Errorf("the leader is lost: %v", err)
		}

		// A working session with the leader continues even though gossip reports the leader as unreachable.
		go func() { ended <- c.LeaderLost(ctx) }()
		lasts("it was lost before")
		cancel()
		if err := <-ended; !errors.Is(err, context.Canceled) {
			t.Errorf("the session has ended: %v", err)
		}
		managers.Moved("m1", "192.0.2.1:1")
		if _, _, err := c.LeaderTransport(t.Context()); err != nil {
			t.Errorf("all are lost: %v", err)
		}
	})
}
