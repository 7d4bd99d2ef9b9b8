package cluster

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"shoal/internal/link"
)

// lateAnswers is a transport whose answers can be held up, as TCP holds them during a partition.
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

// TestLateAnswersConfirmNoLeader: a leader whose lease outlasts an election gets answers from before it.
func TestLateAnswersConfirmNoLeader(t *testing.T) {
	bubble(t, func(t *testing.T) {
		g := &group{dir: t.TempDir(), members: map[string]*member{}}
		_, transport := raft.NewInmemTransport("n1")
		late := &lateAnswers{InmemTransport: transport, release: make(chan struct{})}
		cfg := g.config("n1", Bootstrap)
		cfg.Transport = func() (raft.Transport, error) { return late, nil }
		cfg.Links = func(string) link.Link { return link.Link{RoundTrip: time.Second} }
		old := startMember(t, cfg)
		old.transport, g.members["n1"] = transport, old
		old.waitLeader(t)
		for _, id := range []string{"n2", "n3"} {
			g.start(t, id, Join)
			if err := old.AddVoter(deadline(t), id); err != nil {
				t.Fatal(err)
			}
		}
		time.Sleep(2 * linksEvery) // its lease is long then
		if err := old.VerifyLeader(deadline(t)); err != nil {
			t.Fatal(err)
		}

		late.holding.Store(true)
		eventually(t, "an answer waits on both connections to each follower", func() bool { return late.held.Load() == 4 })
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
