package cluster

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/shoal-cluster/shoal/cluster/link"
)

// lateAnswers is a raft transport whose responses can be delayed, as TCP delays them during a network partition.
type lateAnswers struct {
	*raft.InmemTransport
	holding atomic.Bool
	held    atomic.Int32
	release chan struct{}
}

func (l *lateAnswers) AppendEntries(id raft.ServerID, at raft.ServerAddress, req *raft.AppendEntriesRequest, resp *raft.AppendEntriesResponse) error {
	err := l.InmemTransport.AppendEntries(id, at, req, resp)
	if err == nil && l.holding.Load() {
		l.held.Add(1)
		<-l.release
	}
	return err
}

func (*lateAnswers) AppendEntriesPipeline(raft.ServerID, raft.ServerAddress) (raft.AppendPipeline, error) {
	return nil, raft.ErrPipelineReplicationNotSupported
}

// heldUp returns a leader with a long lease. On both connections to each follower, a response to the leader
// is being held back.
func heldUp(t *testing.T, followers ...string) (*group, *member, *lateAnswers) {
	t.Helper()
	g := &group{dir: t.TempDir(), members: map[string]*member{}}
	_, transport := raft.NewInmemTransport("n1")
	late := &lateAnswers{InmemTransport: transport, release: make(chan struct{})}
	cfg := g.config("n1", Bootstrap)
	cfg.Transport = func() (raft.Transport, error) { return late, nil }
	cfg.Links = func(string) link.Link { return link.Link{RoundTrip: time.Second} }
	leader := startMember(t, cfg)
	leader.transport, g.members["n1"] = transport, leader
	leader.waitLeader(t)
	for _, id := range followers {
		g.start(t, id, Join)
		if err := leader.AddVoter(deadline(t), id); err != nil {
			t.Fatal(err)
		}
	}
	time.Sleep(2 * linksEvery) // in simulated time; afterwards the leader has a long lease
	if err := leader.VerifyLeader(deadline(t)); err != nil {
		t.Fatal(err)
	}
	late.holding.Store(true)
	eventually(t, "the answers wait", func() bool { return int(late.held.Load()) == 2*len(followers) })
	return g, leader, late
}

// TestLateAnswersConfirmNoLeader checks that an old leader whose lease outlasts an election is not confirmed
// by delayed responses from before the election.
func TestLateAnswersConfirmNoLeader(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g, old, late := heldUp(t, "n2", "n3")
		g.isolate(old)
		delete(g.members, "n1")
		g.leader(t).mustApply(t, "news")
		if _, self := old.Leader(); !self {
			t.Error("the old leader has stepped down: this shows nothing")
		}
		time.AfterFunc(100*time.Millisecond, func() { close(late.release) })
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if old.VerifyLeader(ctx) == nil {
			t.Errorf("confirmed as the leader, with %q", old.machine.all())
		}
	})
}

// TestVerifyLeaderWaitsForNoRemovedVoter checks that VerifyLeader stops waiting for a removed voter. The only
// follower sends nothing but delayed responses, and is then removed.
func TestVerifyLeaderWaitsForNoRemovedVoter(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g, leader, late := heldUp(t, "n2")
		g.isolate(leader)
		time.AfterFunc(100*time.Millisecond, func() { close(late.release) })
		ctx, removed := deadline(t), make(chan error, 1)
		time.AfterFunc(500*time.Millisecond, func() { removed <- leader.RemoveServer(ctx, "n2") })
		if err := errors.Join(leader.VerifyLeader(ctx), <-removed); err != nil {
			t.Error(err)
		}
	})
}
