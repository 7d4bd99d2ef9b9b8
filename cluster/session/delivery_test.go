package session

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"
	"go.uber.org/zap/zapcore"
	"go.uber.org/zap/zaptest/observer"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/spool"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// taken is an http.ResponseWriter that can be hijacked to get an unbuffered connection.
type taken struct {
	*httptest.ResponseRecorder
	conn net.Conn
}

func (t taken) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	return t.conn, bufio.NewReadWriter(bufio.NewReader(t.conn), bufio.NewWriter(t.conn)), nil
}

// slowNode is a fake node that sends only heartbeats, and reads from its session at the pace that the test chooses.
type slowNode struct {
	net.Conn
	store *store.Store
	ended <-chan struct{}
	log   *observer.ObservedLogs
}

// newSlowNode connects a node whose complete state has more than size bytes.
func newSlowNode(t *testing.T, size int) *slowNode {
	core, logs := observer.New(zapcore.InfoLevel)
	r := &slowNode{store: store.New(), log: logs}
	network := &api.Network{Meta: api.Meta{ID: "net"}}
	network.Spec.Name, network.Spec.Attachable = strings.Repeat("x", size), true
	r.put(t, &api.Cluster{Meta: api.Meta{ID: "c"}}, network, &api.Node{Meta: api.Meta{ID: "n1"}, Status: swarm.NodeStatus{State: swarm.NodeStateReady}})
	server := NewServer(ServerConfig{
		Store: r.store, Log: zap.New(core), Leader: func() (string, string, bool) { return "", "", false }, Hosts: allThere{},
		Identify: func(*http.Request) (string, error) { return "n1", nil },
	})
	background(t, server.Run)
	synctest.Wait()
	var theirs net.Conn
	r.Conn, theirs = net.Pipe()
	ended := make(chan struct{})
	r.ended = ended
	go func() {
		defer close(ended)
		req := httptest.NewRequestWithContext(t.Context(), http.MethodPost, PathSession, nil)
		req.Header.Set("Upgrade", protocol)
		req.Header.Set(candidateHeader, "{}")
		server.ServeHTTP(taken{httptest.NewRecorder(), theirs}, req)
	}()
	t.Cleanup(func() { _ = r.Close(); <-ended })
	if resp, err := http.ReadResponse(bufio.NewReaderSize(io.LimitReader(r, 96), 16), nil); err != nil || resp.StatusCode != http.StatusSwitchingProtocols {
		t.Fatalf("upgrade: %+v, %v", resp, err)
	}
	if _, err := r.Write(encodeNode(t, nodeFrame{Hello: &Hello{Addr: "192.0.2.1:2377"}})); err != nil {
		t.Fatal(err)
	}
	var beats sync.WaitGroup
	t.Cleanup(func() { _ = r.Close(); beats.Wait() })
	beats.Go(func() {
		for {
			if _, err := r.Write(append(slices.Clone(nodeBeat), '\n')); err != nil {
				return
			}
			time.Sleep(500 * time.Millisecond)
		}
	})
	return r
}

func encodeNode(t *testing.T, f nodeFrame) []byte {
	t.Helper()
	data, err := json.Marshal(f)
	if err != nil {
		t.Fatal(err)
	}
	return append(data, '\n')
}

func (r *slowNode) put(t *testing.T, objects ...api.Object) {
	t.Helper()
	err := r.store.Update(context.Background(), func(tx *store.Tx) error {
		for _, o := range objects {
			if err := tx.Put(o); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
}

// steadily reads the given number of bytes per second until the session ends or done returns true.
func (r *slowNode) steadily(bytes int, done func(piece []byte) bool) {
	piece := make([]byte, bytes)
	for {
		n, err := io.ReadFull(r, piece)
		if err != nil || done(piece[:n]) {
			return
		}
		time.Sleep(time.Second)
	}
}

// loses waits for the session to end, and checks that the leader logged the expected reason.
func (r *slowNode) loses(t *testing.T, why string) {
	t.Helper()
	<-r.ended
	if r.log.FilterMessage("session ended").FilterField(zap.String("node", "n1")).Len() != 1 {
		t.Fatalf("logged: %v", r.log.All())
	}
	if got := fmt.Sprint(r.log.FilterMessage("session ended").All()[0].ContextMap()["error"]); !strings.Contains(got, why) {
		t.Errorf("the log says %q, not %q", got, why)
	}
}

func TestNodeThatDoesNotRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, began := newSlowNode(t, 100<<10), time.Now()
		r.loses(t, "has not read any data from the leader for 15s")
		if took := time.Since(began); took > 17*time.Second {
			t.Errorf("it kept its session for %s", took)
		}
	})
}

// TestNodeThatReadsSlowly checks that a node that reads only 2 KB per second eventually receives a state of 100 KB.
func TestNodeThatReadsSlowly(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, began := newSlowNode(t, 100<<10), time.Now()
		var got []byte
		r.steadily(2<<10, func(piece []byte) bool {
			got = append(got, piece...)
			return bytes.Contains(got, []byte(`{"Commit":`)) && time.Since(began) > 2*time.Minute
		})
		synctest.Wait()
		select {
		case <-r.ended:
			t.Errorf("the session ended after %s and %d bytes: %v", time.Since(began), len(got), r.log.All())
		default:
		}
	})
}

// TestNodeThatFallsBehind checks that the leader's backlog of unsent data for a slow node does not grow
// without limit.
func TestNodeThatFallsBehind(t *testing.T) {
	defer func(was uint64) { maxBehind = was }(maxBehind)
	maxBehind = 200 << 10
	synctest.Test(t, func(t *testing.T) {
		r := newSlowNode(t, 100<<10)
		var reading sync.WaitGroup
		defer reading.Wait()
		reading.Go(func() { r.steadily(2<<10, func([]byte) bool { return false }) })
		for i := range 60 {
			time.Sleep(time.Second)
			n := &api.Node{Meta: api.Meta{ID: fmt.Sprint("peer", i)}}
			n.Description.Hostname = strings.Repeat("x", 20<<10)
			r.put(t, n)
		}
		r.loses(t, "more slowly than the cluster changes")
	})
}

// connectDelivery connects a delivery to a pipe, and returns a channel that receives each write of the delivery.
func connectDelivery(t *testing.T, d *delivery) <-chan string {
	leader, node := net.Pipe()
	s := &stream{Conn: leader}
	s.spool, s.spooled = spool.Begin(leader)
	d.fail = func(err error) { t.Error(err) }
	d.begin(s, message{})
	t.Cleanup(func() { d.end(); _ = leader.Close() })
	return readWrites(node)
}

// readWrites returns a channel that receives each write made to the other end of a pipe, until the pipe is closed.
func readWrites(pipe net.Conn) <-chan string {
	writes := make(chan string, 100)
	go func() {
		for b := make([]byte, 2*deliveryPart); ; {
			n, err := pipe.Read(b)
			if err != nil {
				return
			}
			writes <- string(b[:n])
		}
	}()
	return writes
}

// TestMessagesStayWhole checks that message parts of any size arrive in order, and that messages are never
// interleaved.
func TestMessagesStayWhole(t *testing.T) {
	var d delivery
	node := connectDelivery(t, &d)
	var want, got strings.Builder
	for i, size := range []int{1, deliveryPart - 1, 0, deliveryPart, 3*deliveryPart + 1, 7} {
		text := strings.Repeat(fmt.Sprint(i), size)
		end := commit{Index: uint64(size + 1), Number: uint64(i + 1), Quiet: i%2 == 0}
		d.send(message{encoded: [][]byte{[]byte(text), []byte("\n")}, frames: []leaderFrame{{TaskGone: text}, {Beat: true}}, commit: end})
		want.WriteString(text + "\n" + string(encode(leaderFrame{TaskGone: text}, leaderFrame{Beat: true}, leaderFrame{Commit: &end})))
	}
	for got.Len() < want.Len() {
		got.WriteString(<-node)
	}
	if got.String() != want.String() {
		t.Error("the node received something else")
	}
}
