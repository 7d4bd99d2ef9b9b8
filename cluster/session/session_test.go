package session

import (
	"bufio"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"
	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"go.uber.org/zap/zaptest"
	"pgregory.net/rapid"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/cluster/link"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/race"
)

// drawState returns a random node state built from a small set of objects, so that two random states have
// much in common.
func drawState(t *rapid.T) *api.NodeState {
	pick := func(label string) bool { return rapid.Bool().Draw(t, label) }
	s := &api.NodeState{
		Index: rapid.Uint64().Draw(t, "index"), ClusterID: "c", DataPathPort: 4789,
		Node:  &api.Node{Meta: api.Meta{ID: "self", Version: rapid.Uint64Range(1, 3).Draw(t, "node")}},
		Tasks: map[string]*api.Assignment{}, Networks: map[string]*api.Network{},
		Files: map[string]*api.File{}, Pieces: map[string]*api.Chunk{},
		ImageGC:    rapid.SampledFrom([]int{0, 80}).Draw(t, "image-gc"),
		ImageLimit: rapid.SampledFrom([]uint64{0, 1 << 20}).Draw(t, "image-limit"),
		Console:    rapid.SampledFrom([]string{"", "ops.example.com"}).Draw(t, "console"),
		Addresses:  rapid.SampledFrom([][]netip.Prefix{nil, {netip.MustParsePrefix("192.0.2.10/24")}}).Draw(t, "addresses"),
	}
	for i := range 4 {
		id := fmt.Sprint(i)
		if pick("network") {
			s.Networks[id] = &api.Network{Meta: api.Meta{ID: id, Version: 1}}
		}
		if pick("task") {
			rev := &api.Revision{Meta: api.Meta{ID: "r" + fmt.Sprint(i%2), Version: 1}}
			s.Tasks[id] = &api.Assignment{Revision: rev, AllowFrom: new(rapid.SampledFrom([]string{"", "web"}).Draw(t, "allow from")), Task: &api.Task{
				Meta: api.Meta{ID: id}, Revision: rev.ID,
				DesiredState: rapid.SampledFrom([]swarm.TaskState{"running", "shutdown"}).Draw(t, "desired"),
			}}
		}
	}
	for i := range 3 {
		id := fmt.Sprint("f", i)
		if pick("file") {
			s.Files[id] = &api.File{Meta: api.Meta{ID: id, Version: rapid.Uint64Range(1, 2).Draw(t, "labels")}, Of: api.KindSecret}
		}
		if pick("piece") {
			s.Pieces[id] = &api.Chunk{Meta: api.Meta{ID: id}, FileID: id, Data: secret.NewBytes([]byte("x"))}
		}
	}
	s.Trust = &api.Trust{Roots: []byte(rapid.SampledFrom([]string{"old", "old+new", "new"}).Draw(t, "roots")), Issuer: []byte("old"), Validity: time.Hour}
	return s
}

// TestDiffsAddUp sends random states as differences, encoded in JSON, and checks
// that the receiver has the same states.
func TestDiffsAddUp(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		a := newAssembly(welcome{ClusterID: "c", DataPathPort: 4789})
		var sent *api.NodeState
		for range rapid.IntRange(1, 5).Draw(t, "states") {
			next := drawState(t)
			for _, f := range diff(sent, next) {
				raw, err := json.Marshal(f)
				if err != nil {
					t.Fatal(err)
				}
				var got leaderFrame
				if err := json.Unmarshal(raw, &got); err != nil {
					t.Fatal(err)
				}
				a.add(&got)
			}
			sent = next
			got, err := a.state(next.Index)
			if err != nil {
				t.Fatal(err)
			}
			if d := cmp.Diff(next, got, cmpopts.EquateEmpty(), cmpopts.EquateComparable(netip.Addr{}, netip.AddrPort{}, netip.Prefix{})); d != "" {
				t.Fatalf("(-sent +received)\n%s", d)
			}
		}
	})
}

// rig is a test fixture with a leader and one node that are connected by real HTTP.
type rig struct {
	store  *store.Store
	server *Server
	client *Client
	states chan *api.NodeState
	web    *httptest.Server
}

const heartbeat = 100 * time.Millisecond

func newRig(t *testing.T, methods map[string]Method) *rig {
	t.Helper()
	r := &rig{store: store.New(), states: make(chan *api.NodeState, 1000)}
	c := &api.Cluster{Meta: api.Meta{ID: "cluster"}, DataPathPort: 4790}
	c.Spec.Dispatcher.HeartbeatPeriod = heartbeat
	if methods != nil {
		c.Spec.Dispatcher.HeartbeatPeriod = 5 * time.Second // Use a long period so that calls do not fail on a busy machine.
	}
	r.update(t, c, &api.Node{Meta: api.Meta{ID: "n1"}, Status: swarm.NodeStatus{State: swarm.NodeStateUnknown}},
		&api.Revision{Meta: api.Meta{ID: "r1"}, ServiceID: "s1"}, &api.Service{Meta: api.Meta{ID: "s1"}}, &api.Network{Meta: api.Meta{ID: "net"}})
	log := zaptest.NewLogger(t)
	r.server = NewServer(ServerConfig{
		Store: r.store, Log: log, Leader: func() (string, string, bool) { return "", "", false },
		Hosts: allThere{},
		Identify: func(req *http.Request) (string, error) {
			if id := req.Header.Get("Test-Node"); id != "" {
				return id, nil
			}
			return "", errors.New("no certificate")
		},
	})
	r.web = httptest.NewUnstartedServer(r.server)
	r.web.EnableHTTP2 = true
	r.web.StartTLS()
	t.Cleanup(r.web.Close)
	r.client = NewClient(ClientConfig{
		Leader: func(context.Context) (Transport, string, error) {
			return asNode{"n1", r.web.Client().Transport}, r.web.URL, nil
		},
		Moved:   func(string, string) {},
		Apply:   func(_ context.Context, s *api.NodeState) error { r.states <- s; return nil },
		Methods: methods, Log: log,
	})
	return r
}

// allThere is a fake gossip layer that reports all hosts as reachable.
type allThere struct{}

func (allThere) Unreachable(string) bool          { return false }
func (allThere) DaemonDown(string) bool           { return false }
func (allThere) Lost(string) (time.Time, bool)    { return time.Time{}, false }
func (allThere) Link(string) link.Link            { return link.Link{} }
func (allThere) Check(string)                     {}
func (allThere) Watch() (<-chan struct{}, func()) { return nil, func() {} }

type asNode struct {
	id string
	http.RoundTripper
}

// Upgrade implements Transport.
func (a asNode) Upgrade(r *http.Request) (*http.Response, error) {
	t := a.RoundTripper.(*http.Transport).Clone()
	t.ForceAttemptHTTP2, t.TLSNextProto, t.TLSClientConfig.NextProtos = false, map[string]func(string, *tls.Conn) http.RoundTripper{}, []string{"http/1.1"}
	r.Header.Set("Test-Node", a.id)
	return t.RoundTrip(r)
}

func (a asNode) RoundTrip(r *http.Request) (*http.Response, error) {
	r.Header.Set("Test-Node", a.id)
	return a.RoundTripper.RoundTrip(r)
}

func (r *rig) update(t *testing.T, objects ...api.Object) {
	t.Helper()
	err := r.store.Update(t.Context(), func(tx *store.Tx) error {
		var errs []error
		for _, o := range objects {
			errs = append(errs, tx.Put(o))
		}
		return errors.Join(errs...)
	})
	if err != nil {
		t.Fatal(err)
	}
}

// background runs a function until stop is called or the test ends.
func background(t *testing.T, run func(context.Context) error) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = run(ctx)
	}()
	stop = func() { cancel(); <-done }
	t.Cleanup(stop)
	return stop
}

// lead runs the server until stop is called or the test ends. It returns when the server accepts sessions.
func (r *rig) lead(t *testing.T) (stop func()) {
	t.Helper()
	stop = background(t, r.server.Run)
	deadline := time.Now().Add(30 * time.Second)
	for !r.server.acceptsSessions() {
		if time.Now().After(deadline) {
			t.Fatal("the server does not start")
		}
		time.Sleep(time.Millisecond)
	}
	return stop
}

func (s *Server) acceptsSessions() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.term != nil
}

// eventually waits for a condition on the store.
func (r *rig) eventually(t *testing.T, what string, ok func(*store.View) bool) {
	t.Helper()
	f := r.store.Watch(api.KindNode, api.KindTask)
	defer f.Close()
	deadline := time.After(30 * time.Second)
	for !ok(r.store.View()) {
		select {
		case <-f.Ready():
			f.Take()
		case <-deadline:
			t.Fatalf("never: %s", what)
		}
	}
}

func (r *rig) state(t *testing.T, what string, ok func(*api.NodeState) bool) *api.NodeState {
	t.Helper()
	deadline := time.After(30 * time.Second)
	for {
		select {
		case s := <-r.states:
			if ok(s) {
				return s
			}
		case <-deadline:
			t.Fatalf("never: %s", what)
		}
	}
}

func nodeIs(state swarm.NodeState) func(*store.View) bool {
	return func(v *store.View) bool {
		n, _ := v.Nodes.Get("n1")
		return n.Status.State == state
	}
}

func TestSession(t *testing.T) {
	r := newRig(t, nil)
	r.lead(t)
	r.client.Hello(Hello{Addr: "192.0.2.1", Description: swarm.NodeDescription{Hostname: "host"}, WireGuard: api.WireGuard{Key: "k1"}})
	stopClient := background(t, r.client.Run)
	r.eventually(t, "node ready", nodeIs(swarm.NodeStateReady))
	if n, _ := r.store.View().Nodes.Get("n1"); n.WireGuard.Key != "k1" || n.WireGuardSince.IsZero() {
		t.Errorf("of the node's key is known: %+v, since %s", n.WireGuard, n.WireGuardSince)
	}

	task := &api.Task{Meta: api.Meta{ID: "t1"}, ServiceID: "s1", Revision: "r1", NodeID: "n1", Slot: 1, DesiredState: swarm.TaskStateRunning}
	task.Status.State = swarm.TaskStateAssigned
	task.Networks = []api.Attachment{{NetworkID: "net", Addr: netip.MustParsePrefix("10.0.0.5/24")}}
	r.update(t, task)
	s := r.state(t, "task arrives", func(s *api.NodeState) bool { return s.Tasks["t1"] != nil })
	if s.ClusterID != "cluster" || s.DataPathPort != 4790 {
		t.Errorf("of the cluster the node knows %q and port %d", s.ClusterID, s.DataPathPort)
	}
	if s.Tasks["t1"].Revision.ID != "r1" {
		t.Fatalf("task came with revision %+v", s.Tasks["t1"].Revision)
	}

	report := func(state swarm.TaskState) {
		r.client.Report([]api.TaskReport{{TaskID: "t1", Status: swarm.TaskStatus{State: state, Timestamp: time.Now(), Err: "for people"}}})
	}
	taskIs := func(state swarm.TaskState) func(*store.View) bool {
		return func(v *store.View) bool { t, _ := v.Tasks.Get("t1"); return t.Status.State == state }
	}
	report(swarm.TaskStateRunning)
	r.eventually(t, "task running", taskIs(swarm.TaskStateRunning))
	r.state(t, "task serves", func(s *api.NodeState) bool {
		return s.Endpoints["s1"] != nil && len(s.Endpoints["s1"].Backends) == 1
	})
	r.client.Report([]api.TaskReport{{TaskID: "t1", Status: swarm.TaskStatus{State: swarm.TaskStateRunning, Err: "for people"}, Unhealthy: true}})
	r.state(t, "unhealthy task serves no more", func(s *api.NodeState) bool {
		return s.Endpoints["s1"] == nil || len(s.Endpoints["s1"].Backends) == 0
	})
	report(swarm.TaskStateStarting) // This status report arrives out of order.
	report(swarm.TaskStateFailed)
	r.eventually(t, "task failed", taskIs(swarm.TaskStateFailed))
	if task, _ := r.store.View().Tasks.Get("t1"); serves(task) {
		t.Error("a failed task serves")
	}

	stopClient()
	r.eventually(t, "node down", nodeIs(swarm.NodeStateDown))
	background(t, r.client.Run)
	r.client.Hello(Hello{Addr: "192.0.2.2", Description: swarm.NodeDescription{Hostname: "host"}})
	r.eventually(t, "node back", nodeIs(swarm.NodeStateReady))
}

// TestEngineSilent checks that the managers are told exactly once when a node's Docker Engine stops
// responding, and exactly once when it responds again.
func TestEngineSilent(t *testing.T) {
	r := newRig(t, nil)
	r.lead(t)
	h := Hello{Addr: "192.0.2.1", Description: swarm.NodeDescription{Hostname: "host"}}
	r.client.Hello(h)
	background(t, r.client.Run)
	node := func() *api.Node { n, _ := r.store.View().Nodes.Get("n1"); return n }
	for _, step := range []struct {
		silent, gone string
		state        swarm.NodeState
	}{
		{"", "", swarm.NodeStateReady},
		{"does not answer", "", swarm.NodeStateReady},
		{"", "is gone", swarm.NodeStateDown},
		{"comes and goes", "", swarm.NodeStateReady},
		{"", "", swarm.NodeStateReady},
	} {
		h.EngineSilent, h.EngineError = step.silent, step.gone
		why := step.silent + step.gone
		r.client.Hello(h)
		r.eventually(t, "node "+why, func(*store.View) bool {
			n := node()
			return n.Status.State == step.state && n.Status.Message == why && n.NoEngine == (why != "")
		})
		version := node().Version
		r.client.Hello(h)
		r.client.Report([]api.TaskReport{{TaskID: "none"}})
		if now := node().Version; now != version {
			t.Errorf("to say %q twice was written twice", why)
		}
	}
}

// TestNewLeader simulates a leader change. The node must reconnect automatically and send its task status
// reports again.
func TestNewLeader(t *testing.T) {
	r := newRig(t, nil)
	stop := r.lead(t)
	r.client.Hello(Hello{Addr: "192.0.2.1"})
	background(t, r.client.Run)
	// Wait for this leader's final state. If a state without the task arrived later, the node would drop the
	// task's status report.
	r.state(t, "ready", func(s *api.NodeState) bool { return s.Node.Status.State == swarm.NodeStateReady })
	stop()
	task := &api.Task{Meta: api.Meta{ID: "t1"}, ServiceID: "s1", Revision: "r1", NodeID: "n1", DesiredState: swarm.TaskStateRunning}
	r.update(t, task)
	r.client.Report([]api.TaskReport{{TaskID: "t1", Status: swarm.TaskStatus{State: swarm.TaskStateRunning}}})
	r.lead(t)
	r.eventually(t, "report of the time between", func(v *store.View) bool {
		t, _ := v.Tasks.Get("t1")
		return t.Status.State == swarm.TaskStateRunning
	})
}

func TestReportsOfOthersTasksAreIgnored(t *testing.T) {
	r := newRig(t, nil)
	r.lead(t)
	mine := &api.Task{Meta: api.Meta{ID: "mine"}, ServiceID: "s1", Revision: "r1", NodeID: "n1"}
	other := &api.Task{Meta: api.Meta{ID: "other"}, ServiceID: "s1", Revision: "r1", NodeID: "n2"}
	r.update(t, mine, other)
	w := newStatusWriter(r.store, zaptest.NewLogger(t))
	w.add("n1", api.TaskReport{TaskID: "other", Status: swarm.TaskStatus{State: swarm.TaskStateFailed}})
	w.add("n1", api.TaskReport{TaskID: "mine", Status: swarm.TaskStatus{State: swarm.TaskStateFailed}})
	background(t, w.run)
	r.eventually(t, "own report", func(v *store.View) bool {
		m, _ := v.Tasks.Get("mine")
		return m.Status.State == swarm.TaskStateFailed
	})
	if o, _ := r.store.View().Tasks.Get("other"); o.Status.State != "" {
		t.Fatalf("a node wrote the status of another's task: %+v", o.Status)
	}
}

// TestOversizedStatuses: batches of reports always fit into raft entries, and a
// single status that is too large does not block the others.
func TestOversizedStatuses(t *testing.T) {
	s := store.New()
	w := newStatusWriter(s, zaptest.NewLogger(t))
	const n = 30
	err := s.Update(t.Context(), func(tx *store.Tx) error {
		for i := range n {
			if err := tx.Put(&api.Task{Meta: api.Meta{ID: fmt.Sprint(i)}, NodeID: "n1"}); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	long := strings.Repeat("\u0001", store.MaxTxn/20) // Each of these characters takes six bytes in JSON.
	for i := range n {
		status := swarm.TaskStatus{State: swarm.TaskStateFailed, Err: long}
		if i == 0 { // The number of ports is limited only by the size of a Raft entry.
			for range 40_000 {
				status.PortStatus.Ports = append(status.PortStatus.Ports, swarm.PortConfig{Name: "a port"})
			}
		} else if i < 22 {
			for range 1_500 {
				status.PortStatus.Ports = append(status.PortStatus.Ports, swarm.PortConfig{Name: "a port"})
			}
		}
		w.add("n1", api.TaskReport{TaskID: fmt.Sprint(i), Status: status})
	}
	background(t, w.run)
	r := &rig{store: s}
	r.eventually(t, "every status but the one too large", func(v *store.View) bool {
		failed := 0
		for task := range v.Tasks.All() {
			if task.Status.State == swarm.TaskStateFailed {
				failed++
				if len(task.Status.Err) > 2*maxStatusText {
					t.Fatalf("an error of %d bytes was written", len(task.Status.Err))
				}
			}
		}
		return failed == n-1
	})
}

func TestStrangersAreRefused(t *testing.T) {
	r := newRig(t, nil)
	r.lead(t)
	for id, want := range map[string]int{"": http.StatusForbidden, "stranger": http.StatusServiceUnavailable} {
		req, _ := http.NewRequest(http.MethodPost, r.web.URL+PathSession, nil)
		req.Header.Set("Upgrade", protocol)
		req.Header.Set(candidateHeader, "{}")
		resp, err := asNode{id, r.web.Client().Transport}.Upgrade(req)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if resp.StatusCode != want {
			t.Errorf("node %q: got %d, want %d", id, resp.StatusCode, want)
		}
	}
}

// TestNodeBefore04IsRefused sends the request of release 0.3.0, which does not describe its machine.
func TestNodeBefore04IsRefused(t *testing.T) {
	r := newRig(t, nil)
	r.lead(t)
	req, _ := http.NewRequest(http.MethodPost, r.web.URL+PathSession, nil)
	req.Header.Set("Upgrade", protocol)
	resp, err := asNode{"n1", r.web.Client().Transport}.Upgrade(req)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil || resp.StatusCode != http.StatusPreconditionFailed || !strings.Contains(string(text), api.TooOld) {
		t.Errorf("got status %d with %q, %v", resp.StatusCode, text, err)
	}
}

func TestTooOldNodeGetsAReasonAndNoState(t *testing.T) {
	r := newRig(t, nil)
	r.lead(t)
	// connect returns the first line that a node of a version receives.
	connect := func(version api.ClusterVersion) string {
		req, _ := http.NewRequest(http.MethodPost, r.web.URL+PathSession, nil)
		req.Header.Set("Connection", "Upgrade")
		req.Header.Set("Upgrade", protocol)
		req.Header.Set(candidateHeader, "{}")
		resp, err := asNode{"n1", r.web.Client().Transport}.Upgrade(req)
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = resp.Body.Close() }()
		if stream, ok := resp.Body.(io.Writer); ok {
			if err := json.NewEncoder(stream).Encode(nodeFrame{Hello: &Hello{Features: api.FeaturesOf(version)}}); err != nil {
				t.Fatal(err)
			}
		}
		line, _ := bufio.NewReader(resp.Body).ReadString('\n')
		return line
	}
	if got := connect(api.OldestVersion - 1); got != "" {
		t.Errorf("the node has received %q", got)
	}
	if got := connect(api.OldestVersion - 1); !strings.Contains(got, api.TooOld) {
		t.Errorf("the second attempt has received %q", got)
	}
	if got := connect(api.OldestVersion); !strings.Contains(got, "Welcome") {
		t.Errorf("the upgraded node has received %q", got)
	}
}

// TestEndOfTermWaitsForNobody checks that nodes which send nothing or read nothing delay neither the leader
// stepping down nor their own next session.
func TestEndOfTermWaitsForNobody(t *testing.T) {
	if race.Enabled {
		t.Skip("under the race detector, sending 5 MB of state can take longer than the test's heartbeat timeout")
	}
	r := newRig(t, nil)
	big := make([]api.Object, 0, 24)
	for i := range 24 {
		task := &api.Task{Meta: api.Meta{ID: fmt.Sprint("t", i)}, ServiceID: "s1", Revision: "r1", NodeID: "n1"}
		task.Networks = []api.Attachment{{NetworkID: "net", Addr: netip.MustParsePrefix("10.0.0.5/24"), Aliases: []string{strings.Repeat("x", 200_000)}}}
		big = append(big, task)
	}
	for _, o := range big {
		r.update(t, o)
	}
	stop := r.lead(t)

	// One node never sends its Hello message, and the other node never reads its 5 MB of state.
	open := func(node string, first string) {
		stream, err := r.client.connect(t.Context(), asNode{node, r.web.Client().Transport}, r.web.URL)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { stream.Close() })
		if _, err := io.WriteString(stream, first); err != nil {
			t.Fatal(err)
		}
	}
	r.update(t, &api.Node{Meta: api.Meta{ID: "n2"}})
	open("n1", `{"Hello":{"Addr":"192.0.2.1:1"}}`+"\n")
	open("n2", "")
	r.eventually(t, "the reader that does not read is known", nodeIs(swarm.NodeStateReady))

	r.client.Hello(Hello{Addr: "192.0.2.1:1"})
	background(t, r.client.Run)
	r.state(t, "its next session gets through", func(*api.NodeState) bool { return true })

	ended := make(chan struct{})
	go func() { stop(); close(ended) }()
	select {
	case <-ended:
	case <-time.After(30 * time.Second):
		t.Fatal("the term does not end")
	}
}

// TestHeartbeatChanges shortens the heartbeat period during a session. The node must be told the new period,
// and must not be marked DOWN based on a period that it does not know yet.
func TestHeartbeatChanges(t *testing.T) {
	r := newRig(t, nil)
	r.lead(t)
	r.client.Hello(Hello{Addr: "192.0.2.1:1"})
	background(t, r.client.Run)
	r.eventually(t, "node ready", nodeIs(swarm.NodeStateReady))
	c := api.Clone(r.store.View().Cluster())
	c.Spec.Dispatcher.HeartbeatPeriod = heartbeat / 2
	r.update(t, c)
	r.server.mu.Lock()
	p := r.server.heartbeatMonitor
	r.server.mu.Unlock()
	deadline := time.After(30 * time.Second)
	for {
		p.mu.Lock()
		s := p.lastHeartbeats["n1"]
		p.mu.Unlock()
		if s.period == heartbeat/2 {
			break
		}
		select {
		case <-deadline:
			t.Fatalf("the node keeps %s", s.period)
		case <-time.After(heartbeat / 20):
		}
	}
	if n, _ := r.store.View().Nodes.Get("n1"); n.Status.State != swarm.NodeStateReady {
		t.Fatalf("node is %+v", n.Status)
	}
}

// TestCredentialsAloneAreSent checks that a new registry password is sent to a node even if no task has changed.
func TestCredentialsAloneAreSent(t *testing.T) {
	task := &api.Task{Meta: api.Meta{ID: "t"}, Revision: "r"}
	state := func(auth string) *api.NodeState {
		return &api.NodeState{
			Node:  &api.Node{Meta: api.Meta{ID: "n", Version: 1}},
			Tasks: map[string]*api.Assignment{"t": {Task: task, Revision: &api.Revision{Meta: api.Meta{ID: "r"}}, RegistryAuth: secret.New(auth)}},
		}
	}
	if frames := diff(state("old"), state("new")); len(frames) != 1 || frames[0].Task == nil || frames[0].Task.RegistryAuth.Reveal() != "new" {
		t.Fatalf("%+v", frames)
	}
	if frames := diff(state("old"), state("old")); len(frames) != 0 {
		t.Fatalf("%+v", frames)
	}
}

func TestCall(t *testing.T) {
	cut := errors.New("the disk is gone")
	ended := make(chan struct{})
	r := newRig(t, map[string]Method{
		"echo": func(_ context.Context, args json.RawMessage, w io.Writer) error { _, err := w.Write(args); return err },
		"missing": func(context.Context, json.RawMessage, io.Writer) error {
			return fmt.Errorf("task x: %w", errdefs.ErrNotFound)
		},
		"cut": func(_ context.Context, _ json.RawMessage, w io.Writer) error {
			_, _ = w.Write([]byte("half"))
			return cut
		},
		"silent": func(ctx context.Context, _ json.RawMessage, _ io.Writer) error {
			<-ctx.Done()
			return ctx.Err()
		},
		"endless": func(ctx context.Context, _ json.RawMessage, w io.Writer) error {
			defer close(ended)
			_, _ = w.Write(nil) // Signal that the call has started, without producing output.
			<-ctx.Done()
			return ctx.Err()
		},
	})
	r.lead(t)
	if _, err := r.server.callForOutput(t.Context(), "n1", "echo", 1); !errdefs.IsUnavailable(err) {
		t.Fatalf("call to a node without session: %v", err)
	}
	r.client.Hello(Hello{Addr: "192.0.2.1"})
	background(t, r.client.Run)
	r.state(t, "first state", func(*api.NodeState) bool { return true })

	short, cancel := context.WithTimeout(t.Context(), heartbeat)
	defer cancel()
	called := time.Now()
	if _, err := r.server.callForOutput(short, "n1", "silent", nil); !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("a silent method: %v", err)
	}
	if waited := time.Since(called); waited > 5*time.Second {
		t.Fatalf("waited %s for a silent method", waited)
	}

	out, err := r.server.callForOutput(t.Context(), "n1", "echo", "hello")
	if err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(out); err != nil || string(got) != `"hello"` {
		t.Fatalf("got %q, %v", got, err)
	}
	out.Close()

	if _, err = r.server.callForOutput(t.Context(), "n1", "missing", nil); !errdefs.IsNotFound(err) {
		t.Fatalf("got %v, want not found", err)
	}
	if _, err = r.server.callForOutput(t.Context(), "n1", "unheard of", nil); err == nil {
		t.Fatal("an unknown method was answered")
	}
	out, err = r.server.callForOutput(t.Context(), "n1", "cut", nil)
	if err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(out); err == nil || err.Error() != cut.Error() || string(got) != "half" {
		t.Fatalf("got %q, %v: an output that broke off must say so", got, err)
	}
	out.Close()

	out, err = r.server.callForOutput(t.Context(), "n1", "endless", nil)
	if err != nil {
		t.Fatal(err)
	}
	out.Close()
	select {
	case <-ended:
	case <-time.After(30 * time.Second):
		t.Fatal("the method runs on after its caller went away")
	}
}

// TestASlowApplyIsNotTheLeadersSilence checks that a node keeps reading the leader's heartbeats while a slow
// Apply call is running, and afterwards continues with the newest state.
func TestASlowApplyIsNotTheLeadersSilence(t *testing.T) {
	r := newRig(t, nil)
	const period = 2 * time.Second // The period must be longer than the scheduling pauses of a busy machine.
	c := api.Clone(r.store.View().Cluster())
	c.Spec.Dispatcher.HeartbeatPeriod = period
	r.update(t, c)
	hangs, release := make(chan *api.NodeState, 100), make(chan struct{})
	r.client.cfg.Apply = func(ctx context.Context, s *api.NodeState) error {
		hangs <- s
		select {
		case <-release:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	lost := make(chan struct{}, 1)
	r.client.cfg.Online = func(yes bool) {
		if !yes {
			select {
			case lost <- struct{}{}:
			default:
			}
		}
	}
	r.lead(t)
	r.client.Hello(Hello{Addr: "192.0.2.1"})
	stop := background(t, r.client.Run)
	<-hangs
	for i := range 3 {
		r.update(t, serving(fmt.Sprint("t", i), "n1"))
	}
	select {
	case <-lost:
		t.Fatal("the session was given up")
	case <-time.After(2 * maxMissedLeaderHeartbeats * timing{period: period}.interval()):
	}
	close(release)
	for s := range hangs {
		if len(s.Tasks) == 3 {
			break
		}
	}
	r.server.mu.Lock()
	session := r.server.sessions["n1"]
	r.server.mu.Unlock()
	waitUntil(t, "the last commit is acknowledged", func() bool {
		session.progress.mu.Lock()
		defer session.progress.mu.Unlock()
		return len(session.progress.marks) == 0
	})
	stop()
}

func waitUntil(t *testing.T, what string, ok func() bool) {
	t.Helper()
	tick := time.NewTicker(heartbeat / 20)
	defer tick.Stop()
	deadline := time.After(30 * time.Second)
	for !ok() {
		select {
		case <-tick.C:
		case <-deadline:
			t.Fatalf("never: %s", what)
		}
	}
}

// TestCallLeavesNothingBehind checks that calls from the leader to a node leak no resources in the session,
// which may last for weeks.
func TestCallLeavesNothingBehind(t *testing.T) {
	for name, end := range map[string]func(*pending, context.CancelFunc){
		"no answer":       func(_ *pending, giveUp context.CancelFunc) { giveUp() },
		"refused":         func(p *pending, _ context.CancelFunc) { p.answer <- refusal("no") },
		"connection lost": func(p *pending, _ context.CancelFunc) { close(p.answer) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var cs calls
				c := &conn{nodeID: "n1", ctx: t.Context()}
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				failed := make(chan error, 1)
				go func() {
					_, err := cs.do(ctx, c, "logs", nil, nil)
					failed <- err
				}()
				synctest.Wait()
				var p *pending
				for _, p = range cs.open {
				}
				end(p, cancel)
				if err := <-failed; err == nil {
					t.Error("the call did not fail")
				}
				if p.ctx.Err() == nil {
					t.Error("the session still has the call's context")
				}
				if len(cs.open) > 0 {
					t.Error("the call is still open")
				}
			})
		})
	}
}

// TestAnswerCutOff covers a session that ends just as the node's response to a call begins.
func TestAnswerCutOff(t *testing.T) {
	var cs calls
	session, end := context.WithCancel(t.Context())
	c := &conn{nodeID: "n1", ctx: session}
	node := connectDelivery(t, &c.delivery)
	failed := make(chan error, 1)
	go func() {
		_, err := cs.do(t.Context(), c, "exec", nil, nil)
		failed <- err
	}()
	var asked leaderFrame
	if err := json.Unmarshal([]byte(<-node), &asked); err != nil {
		t.Fatal(err)
	}
	body := readerFunc(func([]byte) (int, error) {
		end()
		return 0, os.ErrDeadlineExceeded
	})
	cs.answer(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/", body), "n1", asked.Call.ID)
	if err := <-failed; !errdefs.IsUnavailable(err) || !strings.Contains(err.Error(), "node n1: connection lost") {
		t.Errorf("got %v", err)
	}
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

func refusal(text string) *answer {
	return &answer{verdict: callStatus{Error: text, Status: http.StatusNotFound}, closed: make(chan struct{})}
}

func TestDialogue(t *testing.T) {
	ended := make(chan struct{})
	r := newRig(t, nil)
	r.client.cfg.StreamMethods = map[string]StreamMethod{
		"upper": func(_ context.Context, args json.RawMessage, in io.ReadCloser, w io.Writer) error {
			_, _ = w.Write(nil)
			lines := bufio.NewScanner(in)
			for lines.Scan() {
				if lines.Text() == "bye" {
					_, err := fmt.Fprintf(w, "bye %s", args)
					return err
				}
				if _, err := fmt.Fprintln(w, strings.ToUpper(lines.Text())); err != nil {
					return err
				}
			}
			close(ended)
			return lines.Err()
		},
		"refuse": func(context.Context, json.RawMessage, io.ReadCloser, io.Writer) error {
			return fmt.Errorf("task x: %w", errdefs.ErrNotFound)
		},
	}
	r.lead(t)
	r.client.Hello(Hello{Addr: "192.0.2.1"})
	background(t, r.client.Run)
	r.state(t, "first state", func(*api.NodeState) bool { return true })

	c, err := r.server.callWithInput(t.Context(), nil, "n1", "upper", "ann")
	if err != nil {
		t.Fatal(err)
	}
	out := bufio.NewReader(c)
	for _, word := range []string{"one", "two"} { // Each response must arrive before the next request is sent.
		if _, err := fmt.Fprintln(c, word); err != nil {
			t.Fatal(err)
		}
		if got, err := out.ReadString('\n'); err != nil || got != strings.ToUpper(word)+"\n" {
			t.Fatalf("got %q, %v", got, err)
		}
	}
	if _, err := io.WriteString(c, "bye\n"); err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(out); err != nil || string(got) != `bye "ann"` {
		t.Fatalf("got %q, %v", got, err)
	}
	if err := c.Close(); err != nil {
		t.Fatal(err)
	}

	if _, err := r.server.callWithInput(t.Context(), nil, "n1", "refuse", nil); !errdefs.IsNotFound(err) {
		t.Fatalf("got %v, want not found", err)
	}

	// The method that runs on the node is canceled when the caller closes the stream.
	if c, err = r.server.callWithInput(t.Context(), nil, "n1", "upper", nil); err != nil {
		t.Fatal(err)
	}
	if err := c.Close(); err != nil {
		t.Fatal(err)
	}
	select {
	case <-ended:
	case <-time.After(30 * time.Second):
		t.Fatal("the dialogue goes on after its caller went away")
	}
}
