package session

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"
	"go.uber.org/zap/zaptest/observer"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/link"
	"github.com/shoal-cluster/shoal/cluster/store"
)

func TestJudge(t *testing.T) {
	const period = 5 * time.Second
	now := time.Unix(1000, 0)
	ago := func(d time.Duration, gone bool) lastHeartbeat {
		s := lastHeartbeat{last: now.Add(-d)}
		if gone {
			s.lost = s.last
		}
		return s
	}
	many := func(n int, silence time.Duration, more map[string]lastHeartbeat) map[string]lastHeartbeat {
		out := map[string]lastHeartbeat{}
		for id, s := range more {
			out[id] = s
		}
		for i := range n {
			out[fmt.Sprintf("n%02d", i)] = ago(silence, false)
		}
		return out
	}
	dead := map[string]lastHeartbeat{"a": ago(1500*time.Millisecond, true)}
	agreed := func(d time.Duration) map[string]lastHeartbeat {
		return map[string]lastHeartbeat{"a": {last: now.Add(-d - 50*time.Millisecond), lost: now.Add(-d), sure: true}}
	}
	for name, tt := range map[string]struct {
		signs   map[string]lastHeartbeat
		fallen  int
		overdue []string
		hold    bool
		next    time.Duration
	}{
		"nobody":                    {nil, 0, nil, false, 15 * time.Second},
		"just heard":                {map[string]lastHeartbeat{"a": ago(0, false)}, 0, nil, false, 15 * time.Second},
		"silent, gossip hears it":   {map[string]lastHeartbeat{"a": ago(14*time.Second, false)}, 0, nil, false, time.Second},
		"silent too long":           {map[string]lastHeartbeat{"a": ago(15*time.Second, false)}, 0, []string{"a"}, false, 500 * time.Millisecond},
		"gossip alone is no reason": {map[string]lastHeartbeat{"a": ago(time.Second, true)}, 0, nil, false, 500 * time.Millisecond},
		"both agree":                {map[string]lastHeartbeat{"a": ago(1500*time.Millisecond, true), "b": ago(0, false)}, 0, []string{"a"}, false, 500 * time.Millisecond},
		"several agree":             {many(3, 100*time.Millisecond, agreed(650*time.Millisecond)), 0, []string{"a"}, false, 500 * time.Millisecond},
		"all are slightly late":     {many(3, 600*time.Millisecond, agreed(650*time.Millisecond)), 0, nil, false, 175 * time.Millisecond},
		"several agree, all late":   {many(3, 800*time.Millisecond, agreed(850*time.Millisecond)), 0, []string{"a"}, true, 500 * time.Millisecond},
		"beats between two looks":   {many(9, 700*time.Millisecond, dead), 0, []string{"a"}, false, 500 * time.Millisecond},
		"others went with it":       {many(9, time.Second, dead), 0, []string{"a"}, true, 500 * time.Millisecond},
		"two others, of few":        {many(2, time.Second, dead), 0, []string{"a"}, true, 500 * time.Millisecond},
		"one other, of few":         {many(1, time.Second, dead), 0, []string{"a"}, false, 500 * time.Millisecond},
		"others went before it":     {many(3, 0, dead), 2, []string{"a"}, true, 500 * time.Millisecond},
		"few others before it":      {many(8, 0, dead), 2, []string{"a"}, false, 500 * time.Millisecond},
		"silent, and none overdue":  {many(9, time.Second, nil), 0, nil, false, 14 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			j := evaluateNodes(tt.signs, tt.fallen, period, now)
			if !slices.Equal(j.overdue, tt.overdue) || j.hold != tt.hold || j.next != tt.next {
				t.Fatalf("got %+v; want %v, %v, %s", j, tt.overdue, tt.hold, tt.next)
			}
		})
	}
}

func TestTooMany(t *testing.T) {
	for _, tt := range []struct {
		silent, nodes int
		want          bool
	}{
		{0, 3, false},
		{1, 1, false},
		{1, 2, false},
		{2, 3, false},
		{2, 5, false},
		{3, 5, true},
		{3, 9, false},
		{4, 9, true},
		{33, 99, false},
		{34, 99, true},
	} {
		if got := likelyPartition(tt.silent, tt.nodes); got != tt.want {
			t.Errorf("%d of %d: %v", tt.silent, tt.nodes, got)
		}
	}
}

// ward is a test fixture that runs a heartbeatMonitor for fake nodes whose heartbeats the test controls.
type ward struct {
	*heartbeatMonitor
	t      *testing.T
	logs   *observer.ObservedLogs
	quorum *slow

	mu      sync.Mutex
	gone    map[string]time.Time
	sure    bool
	link    link.Link
	checked []string
	down    []string // down lists the nodes whose sessions the monitor has closed.
}

// Unreachable implements reachability.
func (w *ward) Unreachable(id string) bool { since, _ := w.Lost(id); return !since.IsZero() }

// Lost implements reachability.
func (w *ward) Lost(id string) (time.Time, bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.gone[id], w.sure
}

// Link implements reachability.
func (w *ward) Link(string) link.Link {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.link
}

// Check implements reachability.
func (w *ward) Check(id string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.checked = append(w.checked, id)
}

// DaemonDown implements reachability.
func (w *ward) DaemonDown(id string) bool { return !w.Unreachable(id) }

// watch runs a heartbeatMonitor for nodes m0, w1, w2, ..., all READY, until the
// test ends.
func watch(t *testing.T, workers int) *ward {
	core, logs := observer.New(zap.InfoLevel)
	s := store.New()
	w := &ward{t: t, logs: logs, quorum: &slow{store: s}, gone: map[string]time.Time{}}
	s.Connect(w.quorum)
	w.heartbeatMonitor = newHeartbeatMonitor(s, zap.New(core), func() time.Duration { return defaultHeartbeat }, w,
		func(id string) { w.mu.Lock(); defer w.mu.Unlock(); w.down = append(w.down, id) })
	w.put("m0", swarm.NodeStateReady)
	for i := range workers {
		w.put(fmt.Sprint("w", i+1), swarm.NodeStateReady)
	}
	ctx, cancel := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { _ = w.run(ctx) })
	running.Go(func() { _ = w.conflicts.run(ctx) })
	t.Cleanup(func() { cancel(); running.Wait() })
	return w
}

func (w *ward) put(id string, state swarm.NodeState) {
	w.t.Helper()
	err := w.store.Update(w.t.Context(), func(tx *store.Tx) error {
		n, ok := tx.Nodes.Get(id)
		if !ok {
			n = &api.Node{Meta: api.Meta{ID: id}}
		}
		n = api.Clone(n)
		n.SetStatus(swarm.NodeStatus{State: state}, time.Now())
		return tx.Put(n)
	})
	if err != nil {
		w.t.Fatal(err)
	}
}

func (w *ward) remove(id string) {
	w.t.Helper()
	err := w.store.Update(w.t.Context(), func(tx *store.Tx) error { return tx.Delete(api.KindNode, id) })
	if err != nil {
		w.t.Fatal(err)
	}
}

var usual = timing{period: defaultHeartbeat}

// beating sends a node's heartbeats until stop is called. The first heartbeat is sent after the offset,
// followed by ten per heartbeat period.
func (w *ward) beating(id string, offset time.Duration) (stop func()) {
	ctx, cancel := context.WithCancel(w.t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		for wait := offset; ; wait = usual.interval() {
			select {
			case <-ctx.Done():
				return
			case <-time.After(wait):
				w.recordHeartbeat(id, usual)
			}
		}
	}()
	stop = func() { cancel(); <-done }
	w.t.Cleanup(stop)
	return stop
}

// lost makes the fake gossip layer report the given hosts as unreachable.
func (w *ward) lost(ids ...string) { w.lostSince(time.Now(), ids...) }

func (w *ward) lostSince(since time.Time, ids ...string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, id := range ids {
		w.gone[id] = since
	}
}

func (w *ward) isDown() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	return slices.Clone(w.down)
}

// after waits, and then checks which nodes have been declared DOWN.
func (w *ward) after(d time.Duration, want ...string) {
	w.t.Helper()
	time.Sleep(d)
	synctest.Wait()
	got := w.isDown()
	slices.Sort(got)
	if !slices.Equal(got, want) {
		w.t.Fatalf("after %s %v are down, want %v", d, got, want)
	}
}

// TestASwitchDies simulates a failed network switch: ten workers fail at once. Their last heartbeats are
// spread over the preceding half second.
func TestASwitchDies(t *testing.T) {
	for name, tt := range map[string]struct {
		gossip   bool
		patience time.Duration
	}{
		"gossip finds them gone": {true, 1500 * time.Millisecond},
		"gossip knows nothing":   {false, 15 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				const workers = 10
				w := watch(t, workers)
				w.beating("m0", 0)
				var stops []func()
				var ids []string
				for i := range workers {
					id := fmt.Sprint("w", i+1)
					ids = append(ids, id)
					stops = append(stops, w.beating(id, time.Duration(i)*47*time.Millisecond))
				}
				w.after(10 * time.Second)
				if w.partitioned() {
					t.Error("partitioned while all nodes send heartbeats")
				}
				for _, stop := range stops {
					stop()
				}
				if tt.gossip {
					time.Sleep(700 * time.Millisecond)
					for _, id := range ids { // Report the hosts as unreachable one by one, as gossip does.
						w.lost(id)
						w.ready.Notify()
						time.Sleep(50 * time.Millisecond)
					}
				}
				w.after(10 * tt.patience)
				if n := w.logs.FilterMessageSnippet("more than a third").Len(); n != 1 {
					t.Errorf("it was said %d times that the leader holds", n)
				}
				if !w.partitioned() {
					t.Error("not partitioned while the leader holds")
				}
				// Even if no heartbeats return, removing the lost nodes makes the leader resume marking nodes
				// as DOWN.
				for _, id := range ids[:8] {
					w.remove(id)
				}
				w.after(2*time.Second, "w10", "w9")
				if w.partitioned() {
					t.Error("partitioned after the hold")
				}
			})
		})
	}
}

// TestSeveralAgree checks that a node is marked DOWN slightly more than one heartbeat after its last response
// if several nodes agree that its host is unreachable. If many hosts fail at once, as when a network switch
// fails, no node is marked DOWN.
func TestSeveralAgree(t *testing.T) {
	for _, tt := range []struct {
		workers, die int
		down         bool
	}{{3, 1, true}, {20, 6, true}, {20, 8, false}, {5, 3, false}} {
		t.Run(fmt.Sprint(tt.die, " of ", tt.workers), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := watch(t, tt.workers)
				w.mu.Lock() // The lock is needed because the monitor is already running.
				w.sure = true
				w.mu.Unlock()
				w.beating("m0", 0)
				var stops []func()
				var ids []string
				for i := range tt.workers {
					id := fmt.Sprintf("w%d", i+1)
					stop := w.beating(id, time.Duration(i)*23*time.Millisecond)
					if i < tt.die {
						ids, stops = append(ids, id), append(stops, stop)
					}
				}
				w.after(10 * time.Second)
				for _, stop := range stops {
					stop()
				}
				slices.Sort(ids)
				time.Sleep(100 * time.Millisecond)
				since := time.Now() // This is the start time of the probes, which take half a second.
				time.Sleep(500 * time.Millisecond)
				for _, id := range ids {
					w.lostSince(since, id)
					w.ready.Notify()
					synctest.Wait()
				}
				if !tt.down {
					ids = nil
				}
				w.after(time.Until(since.Add(649 * time.Millisecond)))
				w.after(2*time.Millisecond, ids...)
				w.after(time.Minute, ids...)
			})
		})
	}
}

// TestFewDie checks that a small number of failed nodes are marked DOWN on time, not one heartbeat later.
func TestFewDie(t *testing.T) {
	for _, tt := range []struct {
		workers int
		die     []string
	}{
		{1, []string{"w1"}},
		{2, []string{"w1"}},
		{3, []string{"w1", "w2"}}, // Two failed nodes never count as a network partition while the leader still reaches another node.
		{4, []string{"w1", "w2"}},
		{9, []string{"w1", "w2", "w3"}},
	} {
		t.Run(fmt.Sprint(len(tt.die), " of ", tt.workers+1), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := watch(t, tt.workers)
				w.beating("m0", 0)
				stops := map[string]func(){}
				for i := range tt.workers {
					id := fmt.Sprint("w", i+1)
					stops[id] = w.beating(id, time.Duration(i)*53*time.Millisecond)
				}
				w.after(10 * time.Second)
				for _, id := range tt.die {
					stops[id]()
					w.lost(id)
				}
				w.ready.Notify()
				w.after(1500*time.Millisecond+time.Millisecond, tt.die...)
			})
		})
	}
}

// TestOneAfterTheOther checks that three of five nodes are all marked DOWN if they fail a long time apart.
func TestOneAfterTheOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := watch(t, 4)
		w.beating("m0", 0)
		w.beating("w4", 0)
		stops := map[string]func(){}
		died := []string{"w1", "w2", "w3"}
		for _, id := range died {
			stops[id] = w.beating(id, 0)
		}
		for i, id := range died {
			w.after(10*time.Second, died[:i]...)
			stops[id]()
			w.lost(id)
			w.ready.Notify()
			w.after(1501*time.Millisecond, died[:i+1]...)
		}
	})
}

// TestOneAtATimeButSoon checks that a node that fails soon after other nodes counts as part of the same mass failure.
func TestOneAtATimeButSoon(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := watch(t, 5)
		w.beating("m0", 0)
		w.beating("w4", 0)
		w.beating("w5", 0)
		stops := map[string]func(){}
		for _, id := range []string{"w1", "w2", "w3"} {
			stops[id] = w.beating(id, 0)
		}
		w.after(10 * time.Second)
		die := func(ids ...string) {
			for _, id := range ids {
				stops[id]()
			}
			w.lost(ids...)
			w.ready.Notify()
		}
		die("w1", "w2")
		w.after(3*time.Second, "w1", "w2")
		die("w3")
		w.after(5*time.Second, "w1", "w2")
		w.remove("w1") // One of the five workers is removed permanently.
		w.after(time.Second, "w1", "w2", "w3")
	})
}

// TestNobodyToWaitFor checks that nodes that have left the cluster and are already DOWN, or that were
// removed, do not count toward a mass failure.
func TestNobodyToWaitFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := watch(t, 5)
		w.beating("m0", 0)
		stops := map[string]func(){}
		for i := range 5 {
			id := fmt.Sprint("w", i+1)
			stops[id] = w.beating(id, 0)
		}
		w.after(10 * time.Second)
		for _, id := range []string{"w1", "w5"} {
			stops[id]()
			w.put(id, swarm.NodeStateDown) // Leaving the cluster marks a node as DOWN in the same way.
		}
		stops["w2"]()
		w.remove("w2")
		w.after(10 * time.Second)
		stops["w3"]()
		w.lost("w3")
		w.ready.Notify()
		w.after(1501*time.Millisecond, "w3")
		w.after(30*time.Second, "w1", "w3", "w5") // The sessions of the nodes that left are closed as well.
		if n := w.logs.FilterMessage("node is down").Len(); n != 1 {
			t.Errorf("%d nodes were said to be down", n)
		}
		w.beating("w1", 0) // The node comes back, but its Hello message is not stored yet.
		w.after(5*time.Second, "w1", "w3", "w5")
		w.put("w1", swarm.NodeStateReady)
		w.after(30*time.Second, "w1", "w3", "w5")
	})
}

// slow is a fake Raft proposer whose writes take a configurable time.
type slow struct {
	store *store.Store
	takes atomic.Int64 // The duration of each write, in nanoseconds.

	mu    sync.Mutex
	index uint64
}

func (s *slow) Apply(_ context.Context, data []byte) error {
	time.Sleep(time.Duration(s.takes.Load()))
	s.mu.Lock()
	defer s.mu.Unlock()
	s.index++
	return s.store.Apply(s.index, data)
}

// TestASlowWrite checks that a slow store write is not mistaken for a suspended manager process. Nodes that
// send no heartbeats during the write are marked DOWN on time, and nodes that resume sending are not marked
// DOWN.
func TestASlowWrite(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := watch(t, 9)
		w.beating("m0", 0)
		stops := map[string]func(){}
		for i := range 9 {
			id := fmt.Sprint("w", i+1)
			stops[id] = w.beating(id, 0)
		}
		w.after(10 * time.Second)
		w.quorum.takes.Store(int64(3 * time.Second))
		stops["w1"]()
		time.Sleep(2 * time.Second)
		stops["w2"]()
		time.Sleep(15*time.Second + 100*time.Millisecond) // The write that marks w1 as DOWN began 2 seconds ago.
		synctest.Wait()
		if got := w.isDown(); len(got) != 0 {
			t.Fatalf("%v are down already", got)
		}
		w.after(time.Second, "w1")
		w.after(3*time.Second, "w1", "w2")
		if n := w.logs.FilterMessageSnippet("suspended or starved of CPU").Len(); n != 0 {
			t.Errorf("it was said %d times that this manager was held up", n)
		}
	})
}

// TestManyNodesNeedLonger covers a leader change in a cluster with thousands of nodes. The last nodes connect
// to the new leader much later than they would in a small cluster, and must not be marked DOWN.
func TestManyNodesNeedLonger(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const nodes = 3000
		w := watch(t, nodes)
		synctest.Wait()
		late := grace(defaultHeartbeat, nodes)
		time.Sleep(6 * time.Second) // Wait until the nodes notice that the leader is gone.
		for i := range nodes {
			w.recordHeartbeat(fmt.Sprint("w", i+1), usual)
			time.Sleep(late / nodes / 2)
		}
		if len(w.down) > 0 {
			t.Errorf("%d nodes are down", len(w.down))
		}
		if late < 10*time.Second || grace(defaultHeartbeat, 10) > time.Second {
			t.Errorf("%s for %d nodes, %s for ten", late, nodes, grace(defaultHeartbeat, 10))
		}
	})
}

// TestALeaderThatSaysNothing checks that a node looks for another leader if the leader sends nothing in the session.
func TestALeaderThatSaysNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		attempts := 0
		c := NewClient(ClientConfig{
			Leader: func(context.Context) (Transport, string, error) {
				return mute{&attempts}, "https://leader", nil
			},
			Log: zap.NewNop(),
		})
		c.Hello(Hello{})
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		_ = c.Run(ctx)
		if attempts < 4 {
			t.Errorf("%d attempts in a minute", attempts)
		}
	})
}

// mute is a fake leader transport that accepts a session and then sends nothing.
type mute struct{ attempts *int }

func (mute) RoundTrip(*http.Request) (*http.Response, error) { return nil, errors.New("not used") }

func (m mute) Upgrade(*http.Request) (*http.Response, error) {
	*m.attempts++
	node, leader := net.Pipe()
	go func() { _, _ = io.Copy(io.Discard, leader) }()
	return &http.Response{StatusCode: http.StatusSwitchingProtocols, Body: node}, nil
}

// TestALargeFrameOnASlowLink checks that a node does not time out its session while the leader is still
// sending data, no matter how long a single frame takes.
func TestALargeFrameOnASlowLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node, leader := net.Pipe()
		defer leader.Close()
		ctx, cancel := context.WithCancel(t.Context())
		applied := make(chan int, 1)
		c := NewClient(ClientConfig{
			Leader: func(context.Context) (Transport, string, error) { return pipe{node}, "https://leader", nil },
			Apply: func(_ context.Context, s *api.NodeState) error {
				applied <- len(s.Pieces["p"].Data.Reveal())
				return nil
			},
			Log: zap.NewNop(),
		})
		c.Hello(Hello{})
		ended := make(chan struct{})
		go func() { defer close(ended); _ = c.Run(ctx) }()
		defer func() { cancel(); <-ended }()
		go func() { _, _ = io.Copy(io.Discard, leader) }()

		const size = 500 << 10
		state := encode(leaderFrame{Welcome: &welcome{Heartbeat: defaultHeartbeat}},
			leaderFrame{Node: &api.Node{Meta: api.Meta{ID: "n1"}}},
			leaderFrame{Piece: &api.Chunk{Meta: api.Meta{ID: "p"}, Data: secret.NewBytes(make([]byte, size))}},
			leaderFrame{Commit: &commit{Number: 1}})
		for part := range slices.Chunk(state, 10<<10) { // Send the data at 100 KB/s.
			if _, err := leader.Write(part); err != nil {
				t.Fatalf("the node gave up: %v", err)
			}
			time.Sleep(100 * time.Millisecond)
		}
		if got := <-applied; got != size {
			t.Errorf("%d bytes arrived, want %d", got, size)
		}
	})
}

// pipe is a fake transport that provides one existing connection for a session.
type pipe struct{ net.Conn }

func (pipe) RoundTrip(*http.Request) (*http.Response, error) { return nil, errors.New("not used") }

func (p pipe) Upgrade(*http.Request) (*http.Response, error) {
	return &http.Response{StatusCode: http.StatusSwitchingProtocols, Body: p.Conn}, nil
}

// TestDaemonAway checks that a node whose daemon has stopped is marked DOWN, but that its host counts as
// reachable until gossip also reports the host as unreachable.
func TestDaemonAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := watch(t, 1)
		w.beating("m0", 0)
		stop := w.beating("w1", 0)
		w.after(time.Second)
		stop()
		w.after(15*time.Second, "w1")
		hostUp := func(want bool) {
			t.Helper()
			synctest.Wait()
			if n, _ := w.store.View().Nodes.Get("w1"); n.HostUp != want {
				t.Errorf("its host answers: %v, want %v", n.HostUp, want)
			}
		}
		hostUp(true)
		w.lost("w1")
		w.ready.Notify()
		hostUp(false)
	})
}

// TestALeaderThatIsSlow checks that as long as nodes keep connecting to a new leader, however slowly, the
// nodes that have not connected yet are not marked DOWN.
func TestALeaderThatIsSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const nodes = 30
		w := watch(t, nodes)
		w.beating("m0", 0)
		for i := range nodes - 1 {
			w.after(4 * time.Second)
			w.beating(fmt.Sprint("w", i+1), 0)
		}
		w.after(14 * time.Second)
		w.after(2*time.Second, fmt.Sprint("w", nodes))
	})
}

// TestAPoolIsReclaimed covers six workers with the label shoal.remove-after that fail at the same time.
func TestAPoolIsReclaimed(t *testing.T) {
	pool := []string{"w1", "w2", "w3", "w4", "w5", "w6"}
	for name, tt := range map[string]struct {
		stay, die []string // The workers outside the pool that keep running (stay) and that also fail (die).
		want      []string
	}{
		"another node is heard":     {stay: []string{"w7"}, want: pool},
		"with two others":           {stay: []string{"w7"}, die: []string{"w8", "w9"}, want: slices.Concat(pool, []string{"w8", "w9"})},
		"with too many others":      {stay: []string{"w7"}, die: []string{"w8", "w9", "w10"}},
		"the leader hears no other": {},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := watch(t, len(pool)+len(tt.stay)+len(tt.die))
				for _, id := range pool {
					w.change(id, func(n *api.Node) { n.Spec.Labels = map[string]string{api.RemoveAfterLabel: "1h"} })
				}
				for _, id := range append(tt.stay, "m0") {
					w.beating(id, 0)
				}
				var stops []func()
				for i, id := range slices.Concat(pool, tt.die) {
					stops = append(stops, w.beating(id, time.Duration(i)*47*time.Millisecond))
				}
				w.after(10 * time.Second)
				for _, stop := range stops {
					stop()
				}
				time.Sleep(5 * time.Second)
				if got := w.partitioned(); got != (tt.want == nil) {
					t.Errorf("partitioned: %v", got)
				}
				w.after(time.Minute, tt.want...)
				if len(tt.stay) == 0 {
					w.put("new", swarm.NodeStateReady)
					w.beating("new", 0)
					w.after(2*time.Second, pool...)
				}
			})
		})
	}
}

func (w *ward) change(id string, change func(*api.Node)) {
	w.t.Helper()
	err := w.store.Update(w.t.Context(), func(tx *store.Tx) error {
		n, _ := tx.Nodes.Get(id)
		n = api.Clone(n)
		change(n)
		return tx.Put(n)
	})
	if err != nil {
		w.t.Fatal(err)
	}
}

func TestHelloWithTheKeyOfAnotherNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := watch(t, 2)
		for i, id := range []string{"w1", "w2"} {
			w.change(id, func(n *api.Node) { n.Underlay.Addr = netip.AddrFrom4([4]byte{198, 19, 0, byte(i + 2)}) })
		}
		own, others := api.WireGuard{Key: "a"}, api.WireGuard{Key: "b", Next: "c"}
		for _, step := range []struct {
			id         string
			says, want api.WireGuard
		}{
			{"w1", own, own},
			{"w2", others, others},
			{"w1", api.WireGuard{Key: "b"}, own},
			{"w1", api.WireGuard{Key: "a", Last: "c"}, own},
			{"w2", api.WireGuard{Key: "c", Last: "b"}, api.WireGuard{Key: "c", Last: "b"}},
		} {
			if err := w.hello(t.Context(), step.id, usual, &Hello{WireGuard: step.says}); err != nil {
				t.Fatal(err)
			}
			if n, _ := w.store.View().Nodes.Get(step.id); n.WireGuard != step.want {
				t.Errorf("%s says %+v, and has %+v", step.id, step.says, n.WireGuard)
			}
		}
	})
}
