package session

import (
	"fmt"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/spool"
)

// begin opens a node's session without an HTTP handler, and returns a channel with the data that the node
// reads after the Welcome message.
func (r *journalRig) begin(id string, reads bool) <-chan string {
	c := newConn(r.server, r.t.Context(), id)
	r.server.sessions[id] = c
	leader, node := net.Pipe()
	s := &stream{Conn: leader}
	s.spool, s.spooled = spool.Begin(leader)
	r.t.Cleanup(func() { _ = leader.Close(); c.delivery.end() })
	c.writer.begin(s)
	if !reads {
		return nil
	}
	writes := readWrites(node)
	if got := <-writes; !strings.HasPrefix(got, `{"Welcome"`) {
		r.t.Fatalf("the session begins with %q", got)
	}
	return writes
}

// rename changes a node's hostname, which is a change that all nodes must receive immediately.
func (r *journalRig) rename(hostname string) {
	n := &api.Node{Meta: api.Meta{ID: "n3"}}
	n.Description.Hostname = hostname
	r.put(n)
}

var betweenBeats = timing{period: defaultHeartbeat}.interval()

// TestStuckNodesDelayNoOthers checks that a single sender goroutine serves a node without delay while many
// other nodes have stopped reading.
func TestStuckNodesDelayNoOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newJournalRig(t)
		for i := range 10 {
			r.put(&api.Node{Meta: api.Meta{ID: nodeName(i)}})
			r.begin(nodeName(i), false)
		}
		node, began := r.begin("n1", true), time.Now()
		background(t, r.server.senders.run)
		<-node
		for i := range 5 {
			r.rename(fmt.Sprint("host", i))
			if got := <-node; !strings.Contains(got, fmt.Sprint("host", i)) || time.Since(began) > 0 {
				t.Fatalf("after %s: %q", time.Since(began), got)
			}
		}
		synctest.Wait()
		if d := &r.server.sessions[nodeName(0)].delivery; len(d.queue) > 1 {
			t.Errorf("%d states wait for a node that does not read", len(d.queue))
		}
	})
}

// TestRoundDelaysNextRound checks that only a round that has just been sent to many nodes delays the next round.
func TestRoundDelaysNextRound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const nodes = 10
		r := newJournalRig(t)
		for i := range nodes {
			r.put(&api.Node{Meta: api.Meta{ID: nodeName(10 + i)}})
			r.begin(nodeName(10+i), true)
		}
		background(t, r.server.senders.run)
		synctest.Wait()
		check := func(when string, perNode time.Duration) {
			t.Helper()
			if got, want := r.server.collectTime(), nodes*perNode; got != want {
				t.Errorf("%s, a change waits for %s, want %s", when, got, want)
			}
		}
		r.rename("new")
		check("right after a round for all nodes", deliveryPerNode)
		time.Sleep(nodes * deliveryPerNode)
		check("after that round has been delivered", collectPerNode)
		r.rename("new")
		check("after a round without changes for these nodes", collectPerNode)
	})
}

// TestHeartbeatsWaitForNoState checks that the leader sends heartbeats on time even if no sender goroutine
// ever gets to send the session's state.
func TestHeartbeatsWaitForNoState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newJournalRig(t)
		node := r.begin("n1", true)
		background(t, r.server.sendHeartbeats)
		for _, intervals := range []time.Duration{2, 1, 1} {
			last := time.Now()
			if got := <-node; got != string(leaderBeat.encoded[0]) || time.Since(last) != intervals*betweenBeats {
				t.Fatalf("after %s: %q", time.Since(last), got)
			}
		}
	})
}

// TestStateCountsAsHeartbeat checks that the leader sends no heartbeats to a node while it is sending state
// changes, and resumes heartbeats when the changes stop.
func TestStateCountsAsHeartbeat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newJournalRig(t)
		node := r.begin("n1", true)
		background(t, r.server.senders.run)
		background(t, r.server.sendHeartbeats)
		<-node
		for i := range 10 {
			time.Sleep(betweenBeats * 3 / 4)
			r.rename(fmt.Sprint("host", i))
			if got := <-node; !strings.Contains(got, fmt.Sprint("host", i)) {
				t.Fatalf("instead of change %d: %q", i, got)
			}
		}
		last := time.Now()
		if got := <-node; got != string(leaderBeat.encoded[0]) || time.Since(last) > 2*betweenBeats {
			t.Errorf("after %s: %q", time.Since(last), got)
		}
	})
}

func TestLeaderBeatIsAnEncodedFrame(t *testing.T) {
	if got, want := string(leaderBeat.encoded[0]), string(encode(leaderFrame{Beat: true})); got != want {
		t.Errorf("leaderBeat is %q, want %q", got, want)
	}
}
