package session

import (
	"bytes"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap/zaptest"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/link"
)

var meteredBeats = timing{period: defaultHeartbeat, longer: meteredInterval, metered: true}

func (w *ward) takeChecked() []string {
	w.mu.Lock()
	defer w.mu.Unlock()
	ids := slices.Compact(slices.Sorted(slices.Values(w.checked)))
	w.checked = nil
	return ids
}

func TestMeteredNodeIsDownLater(t *testing.T) {
	for name, c := range map[string]struct {
		lost  bool
		after time.Duration
	}{"its host is lost": {true, 75 * time.Second}, "its host answers": {false, 135 * time.Second}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				w := watch(t, 2)
				w.beating("m0", 0)
				synctest.Wait()
				w.recordHeartbeat("w1", meteredBeats)
				w.recordHeartbeat("w2", meteredBeats)
				silent := time.Now()
				w.after(meteredInterval)
				w.recordHeartbeat("w2", meteredBeats)
				if ids := w.takeChecked(); len(ids) > 0 {
					t.Errorf("%v are probed although they are not late", ids)
				}
				w.after(defaultHeartbeat)
				if ids := w.takeChecked(); !slices.Equal(ids, []string{"w1", "w2"}) {
					t.Errorf("%v are probed, want all metered nodes", ids)
				}
				if c.lost {
					w.lost("w1")
					w.ready.Notify()
				}
				w.after(c.after - time.Since(silent) - time.Millisecond)
				w.after(time.Millisecond, "w1")
				n, _ := w.store.View().Nodes.Get("w1")
				if want := "no heartbeat since " + silent.UTC().Format(time.DateTime) + " UTC"; n.Status.Message != want {
					t.Errorf("its message is %q, want %q", n.Status.Message, want)
				}
			})
		})
	}
}

// TestSlowLinkDelaysHeartbeats checks that a node is not marked DOWN when TCP retransmissions on a slow link
// delay its heartbeats.
func TestSlowLinkDelaysHeartbeats(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := watch(t, 1)
		w.beating("m0", 0)
		synctest.Wait()
		w.mu.Lock()
		w.link = link.Link{RoundTrip: 500 * time.Millisecond}
		w.mu.Unlock()
		w.recordHeartbeat("w1", usual)
		w.after(37 * time.Second)
		w.after(time.Second, "w1")
	})
}

// TestMeteredSession checks that replacing a task does not involve a node on a metered link, as long as that
// node forwards no clients to the task.
func TestMeteredSession(t *testing.T) {
	r := newRig(t, map[string]Method{})
	ingress := &api.Network{Meta: api.Meta{ID: "ingress"}}
	ingress.Spec.Ingress = true
	web := &api.Service{Meta: api.Meta{ID: "s1"}}
	web.Endpoint.Ports = []swarm.PortConfig{{Protocol: swarm.PortConfigProtocolTCP, TargetPort: 80, PublishedPort: 8080}}
	node := &api.Node{Meta: api.Meta{ID: "n2"}, Status: swarm.NodeStatus{State: swarm.NodeStateUnknown}}
	node.Spec.Labels = map[string]string{api.MeteredLabel: "true"}
	r.update(t, ingress, web, node)
	for i := range 3 {
		task := serving(fmt.Sprint("t", i), "n1")
		task.Networks = []api.Attachment{{NetworkID: "ingress", Addr: netip.MustParsePrefix(fmt.Sprintf("10.0.0.%d/24", 5+i))}}
		r.update(t, task)
	}
	r.lead(t)
	r.client.Hello(Hello{Addr: "192.0.2.1:1"})
	background(t, r.client.Run)

	far := &rig{states: make(chan *api.NodeState, 1000)}
	var last atomic.Pointer[api.NodeState]
	c := NewClient(ClientConfig{
		Leader: func(context.Context) (Transport, string, error) {
			return asNode{"n2", r.web.Client().Transport}, r.web.URL, nil
		},
		Moved: func(string, string) {}, Log: zaptest.NewLogger(t),
		Apply: func(_ context.Context, s *api.NodeState) error { last.Store(s); far.states <- s; return nil },
	})
	c.Hello(Hello{Addr: "192.0.2.9:1", Features: api.Features()})
	background(t, c.Run)
	serves := func(task string, yes bool) func(*api.NodeState) bool {
		return func(s *api.NodeState) bool { return hasBackend(s.Endpoints["s1"], task) == yes }
	}
	r.state(t, "the others know that it is metered", func(s *api.NodeState) bool { return s.Peers["n2"].Metered })
	far.state(t, "it has the whole state", func(s *api.NodeState) bool {
		return serves("t0", true)(s) && s.Node.Status.State == swarm.NodeStateReady && s.Peers["n1"].Addr != ""
	})

	r.stop(t, "t0")
	r.state(t, "draining ends", stoppingAs("t0", false))
	if !serves("t0", true)(last.Load()) {
		t.Error("it was told of a task that it has no clients for")
	}
	c.Clients([]string{"s1"})
	far.state(t, "it is told once it has clients", serves("t0", false))
	r.stop(t, "t1")
	r.state(t, "draining ends", stoppingAs("t1", false))
	if serves("t1", true)(last.Load()) {
		t.Error("draining has not waited for a node with clients")
	}
}

func TestSqueeze(t *testing.T) {
	var peers []leaderFrame
	for i := range 20 {
		peers = append(peers, leaderFrame{Peer: &api.Peer{NodeID: fmt.Sprint("node", i), Hostname: fmt.Sprintf("worker-%d.example.com", i), Addr: fmt.Sprintf("192.0.2.%d:2377", i), DataPath: netip.AddrFrom4([4]byte{192, 0, 2, byte(i)})}})
	}
	shared := append([][]byte{encode(leaderFrame{Resume: true})}, compressFrom(0, [][]byte{encode(peers[:5]...)})...)
	shared = append(shared, encode(peers[5:10]...))
	frames := append(slices.Clone(peers[10:]), leaderFrame{Heartbeat: time.Second})
	sent := bytes.Join(compressForMetered(shared, frames), nil)
	var got []string
	read := newFrameReader(bytes.NewReader(sent))
	for {
		var f leaderFrame
		if read.next(&f) != nil {
			break
		}
		if f.Packed == nil {
			got = append(got, string(encode(f)))
		} else if err := unpack(f.Packed, func(f *leaderFrame) { got = append(got, "packed "+string(encode(*f))) }); err != nil {
			t.Fatal(err)
		}
	}
	want := []string{string(encode(leaderFrame{Resume: true}))}
	for _, p := range peers {
		want = append(want, "packed "+string(encode(p)))
	}
	want = append(want, string(encode(frames[10])))
	if !slices.Equal(got, want) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, ""), strings.Join(want, ""))
	}
	if plain := len(encode(peers...)); len(sent) > plain/2 {
		t.Errorf("%d bytes became %d", plain, len(sent))
	}
}
