package session

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"runtime"
	"sync"
	"testing"
	"weak"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// journalRig is a test fixture with a leader's journal of changes and no network connections.
type journalRig struct {
	t      *testing.T
	store  *store.Store
	feed   *store.Feed
	server *Server
}

func newJournalRig(t *testing.T) *journalRig {
	s := store.New()
	r := &journalRig{t, s, s.Watch(api.KindNode, api.KindService, api.KindTask, api.KindNetwork), NewServer(ServerConfig{Store: s, Hosts: allThere{}, Log: zap.NewNop()})}
	r.put(&api.Cluster{Meta: api.Meta{ID: "c"}}, &api.Revision{Meta: api.Meta{ID: "r1"}, ServiceID: "s1"}, &api.Service{Meta: api.Meta{ID: "s1"}},
		&api.Node{Meta: api.Meta{ID: "n1"}}, &api.Node{Meta: api.Meta{ID: "n2"}}, &api.Node{Meta: api.Meta{ID: "n3"}})
	return r
}

// put writes objects to the store, and adds a round of changes to the leader's journal.
func (r *journalRig) put(objects ...api.Object) {
	r.t.Helper()
	if err := r.store.Update(context.Background(), func(tx *store.Tx) error {
		var errs []error
		for _, o := range objects {
			errs = append(errs, tx.Put(o))
		}
		return errors.Join(errs...)
	}); err != nil {
		r.t.Fatal(err)
	}
	r.server.refresh(r.feed.TakeView())
}

// session returns a function that compiles the next update for a node's session and returns the number of
// frames in the update.
func (r *journalRig) session(id string) func() int {
	c, sent := newConn(r.server, r.t.Context(), id), subscription{nodeID: id, packs: &r.server.packs}
	return func() int {
		r.t.Helper()
		frames, shared, _, _, err := c.compile(&sent)
		if err != nil {
			r.t.Error(err)
		}
		return len(frames) + len(shared)
	}
}

// TestRoundWithoutNews checks that a node gets no commit for changes that only another node needs, regardless
// of which session reads the changes first. The node would otherwise have to acknowledge that commit before
// tasks could stop.
func TestRoundWithoutNews(t *testing.T) {
	r := newJournalRig(t)
	first, second := r.session("n1"), r.session("n2")
	first()
	second()
	r.put(&api.Task{Meta: api.Meta{ID: "t1"}, ServiceID: "s1", Revision: "r1", NodeID: "n3"})
	if a, b := first(), second(); a+b != 0 {
		t.Errorf("%d and %d frames", a, b)
	}
}

// TestSessionsBeginDuringChanges opens new sessions while the journal round from which they start is being
// changed concurrently.
func TestSessionsBeginDuringChanges(t *testing.T) {
	r := newJournalRig(t)
	var begin sync.WaitGroup
	ctx, stop := context.WithCancel(t.Context())
	for range 4 {
		begin.Go(func() {
			for ctx.Err() == nil {
				r.session("n1")()
			}
		})
	}
	for i := range 20 * maxSinceBase {
		r.put(&api.Node{Meta: api.Meta{ID: "n2"}, Addr: fmt.Sprint(i)})
	}
	stop()
	begin.Wait()
}

// TestLargePack checks that a single change may have more frames than fit into one compressed pack.
func TestLargePack(t *testing.T) {
	var change []byte
	want := 0
	for ; len(change) < 3*(packSize+maxFrame); want++ {
		change = append(change, encode(leaderFrame{RemoteGone: api.NewID()})...)
	}
	got := 0
	frames := newFrameReader(bytes.NewReader(bytes.Join(compress([][]byte{change}), nil)))
	for {
		var f leaderFrame
		if err := frames.next(&f); errors.Is(err, io.EOF) {
			break
		} else if err != nil {
			t.Fatal(err)
		}
		if err := unpack(f.Packed, func(*leaderFrame) { got++ }); err != nil {
			t.Fatal(err)
		}
	}
	if got != want {
		t.Errorf("%d frames of %d", got, want)
	}
}

// TestReadRounds checks that the leader frees a journal round after all sessions have read it, even though
// the leader keeps compressed packs of that round.
func TestReadRounds(t *testing.T) {
	r := newJournalRig(t)
	next := r.session("n1")
	next()
	first := weak.Make(r.server.journal.round)
	for i := range maxSinceBase + 2 {
		r.put(&api.Node{Meta: api.Meta{ID: "n2"}, Addr: fmt.Sprint(i)})
		next()
	}
	runtime.GC()
	if first.Value() != nil {
		t.Errorf("the first round is kept, and with it all later ones, by %d packs", len(r.server.packs.byKey))
	}
}
