package cluster

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"syscall"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/hostnet"
)

// streams tracks the raft streams that other managers have opened to this manager.
type streams struct {
	mu    sync.Mutex
	open  map[*accepted]struct{}
	ended signal
}

func (s *streams) add(a *accepted) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open[a] = struct{}{}
}

func (s *streams) remove(a *accepted) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.open, a)
	s.ended.fire()
}

// Streams implements Prober.
func (l *raftLayer) Streams(nodeID string) (open int, shortest time.Duration, ended <-chan struct{}) {
	s := &l.streams
	s.mu.Lock()
	defer s.mu.Unlock()
	for a := range s.open {
		if a.id.NodeID != nodeID {
			continue
		}
		open++
		if t := a.roundTrip(); shortest == 0 || t < shortest {
			shortest = t
		}
	}
	return open, shortest, s.ended.next()
}

func (a *accepted) roundTrip() time.Duration { return roundTrip(a.Conn) }

// Probe implements Prober.
func (l *raftLayer) Probe(ctx context.Context, nodeID string) (refused bool, err error) {
	addr, err := l.resolve(nodeID)
	if err != nil {
		return false, fmt.Errorf("find the address of manager %s: %w", nodeID, err)
	}
	conn, err := hostnet.Or(l.port.cfg.Network).Dial(ctx, "tcp", addr)
	switch {
	case err == nil:
		hostnet.Reset(conn)
		return false, nil
	case errors.Is(err, syscall.ECONNREFUSED):
		return true, nil
	}
	return false, err
}
