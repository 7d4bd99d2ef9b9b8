package session

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// lossy is a fake gossip layer that reports either all hosts as reachable or all hosts as unreachable.
type lossy struct {
	allThere
	gone atomic.Bool
	news notify.Chan
}

func (h *lossy) Unreachable(string) bool { return h.gone.Load() }
func (h *lossy) DaemonDown(string) bool  { return false }
func (h *lossy) Lost(string) (since time.Time, sure bool) {
	if h.gone.Load() {
		since = time.Now()
	}
	return since, false
}
func (h *lossy) Watch() (<-chan struct{}, func()) { return h.news, func() {} }

// TestALostHostIsNoticed checks that a node that sends no heartbeats is marked DOWN as soon as gossip reports
// its host as unreachable, not only at the leader's next periodic check.
func TestALostHostIsNoticed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := store.New()
		node := &api.Node{Meta: api.Meta{ID: "n1"}, Status: swarm.NodeStatus{State: swarm.NodeStateReady}}
		err := s.Update(t.Context(), func(tx *store.Tx) error { return tx.Put(node) })
		if err != nil {
			t.Fatal(err)
		}
		hosts := &lossy{news: notify.NewChan()}
		ctx, cancel := context.WithCancel(t.Context())
		ended := make(chan error, 1)
		go func() { ended <- NewServer(ServerConfig{Store: s, Hosts: hosts, Log: zap.NewNop()}).Run(ctx) }()
		state := func() swarm.NodeState {
			synctest.Wait()
			n, _ := s.View().Nodes.Get("n1")
			return n.Status.State
		}
		time.Sleep(3 * time.Second)
		if got := state(); got != swarm.NodeStateReady {
			t.Errorf("it is %s after three seconds of silence alone", got)
		}
		hosts.gone.Store(true)
		hosts.news.Notify()
		if got := state(); got != swarm.NodeStateDown {
			t.Errorf("it is %s, and its host is gone", got)
		}
		cancel()
		<-ended
	})
}
