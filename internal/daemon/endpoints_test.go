//go:build linux

package daemon

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/cluster/rpc"
	"github.com/shoal-cluster/shoal/cluster/session"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/membership"
)

// TestEndpointRules lists the expected access rule of every node-to-node endpoint, so that no rule is relaxed
// by accident.
func TestEndpointRules(t *testing.T) {
	f := newFleet(t)
	m := f.start("m1", cluster.Bootstrap, allEndpoints)
	want := map[string]struct {
		who   rpc.Who
		where rpc.Where
	}{
		"POST /shoal/certificate-changes": {rpc.Nodes, rpc.Leader},
		"POST /shoal/confirm-tasks":       {rpc.Nodes, rpc.AnyNode},
		"POST /shoal/session":             {rpc.Nodes, rpc.Leader},
		"POST /shoal/session/call/{id}":   {rpc.Nodes, rpc.Leader},
		"POST /shoal/identity":            {rpc.Nodes, rpc.Leader},
		"POST /shoal/join":                {rpc.Anyone, rpc.Leader},
		"POST /shoal/renew":               {rpc.Nodes, rpc.Leader},
		"POST /shoal/renew-expired":       {rpc.Anyone, rpc.Leader},
		"POST /shoal/leave":               {rpc.Nodes, rpc.Leader},
		"POST /shoal/register":            {rpc.Nodes, rpc.AnyNode},
		"GET /shoal/progress":             {rpc.OnlyManagers, rpc.AnyNode},
		"GET /shoal/lock":                 {rpc.OnlyManagers, rpc.AnyNode},
		"POST /shoal/content/read":        {rpc.Nodes, rpc.AnyNode},
		"POST /shoal/content/fetch":       {rpc.OnlyManagers, rpc.AnyNode},
		"POST /shoal/content/lacks":       {rpc.OnlyManagers, rpc.AnyNode},
		"POST /shoal/content/collect":     {rpc.OnlyManagers, rpc.AnyNode},
		"POST /shoal/connect-back":        {rpc.Nodes, rpc.AnyNode},
		"POST /shoal/echo":                {rpc.Nodes, rpc.AnyNode},
		"POST /shoal/epoch":               {rpc.Certified, rpc.AnyNode},
		"POST /shoal/attach":              {rpc.Nodes, rpc.Leader},
		"POST /shoal/detach":              {rpc.Nodes, rpc.Leader},
		"POST /shoal/name":                {rpc.Nodes, rpc.Leader},
		"POST /shoal/targets":             {rpc.Nodes, rpc.Leader},
		"POST /shoal/missing-stacks":      {rpc.Nodes, rpc.Leader},
		"POST /shoal/needed-images":       {rpc.Nodes, rpc.Leader},
		"POST /shoal/audit":               {rpc.Nodes, rpc.Leader},
		"POST /shoal/images":              {rpc.Nodes, rpc.Leader},
		"POST /shoal/image/describe":      {rpc.Nodes, rpc.AnyNode},
		"POST /shoal/image/send":          {rpc.Nodes, rpc.AnyNode},
		"POST /shoal/image/permit":        {rpc.Nodes, rpc.Leader},
		"POST /shoal/image/turn":          {rpc.Nodes, rpc.Leader},
		"POST /shoal/volume/copy":         {rpc.Nodes, rpc.AnyNode},
		"POST /shoal/may-leave":           {rpc.Nodes, rpc.Leader},
		"POST /shoal/volume/point":        {rpc.Nodes, rpc.AnyNode},
		"POST /shoal/volume/point-permit": {rpc.Nodes, rpc.Leader},
		"POST /shoal/volume/permit":       {rpc.Nodes, rpc.Leader},
		"POST /shoal/volume/resume":       {rpc.Nodes, rpc.Leader},
		"POST /shoal/token":               {rpc.Anyone, rpc.Leader},
		"POST /shoal/certificate":         {rpc.Nodes, rpc.Leader},
		" /shoal/api/{rest...}":           {rpc.OnlyManagers, rpc.AnyNode},
		" /shoal/console/{rest...}":       {rpc.Nodes, rpc.AnyNode},
	}
	got := allEndpoints(m.manager)
	for _, e := range got {
		if w := want[e.Method+" "+e.Pattern]; w.who != e.Who || w.where != e.Where {
			t.Errorf("%s %s: rule %d, %d", e.Method, e.Pattern, e.Who, e.Where)
		}
	}
	if len(got) != len(want) {
		t.Errorf("%d endpoints, %d rules", len(got), len(want))
	}
}

// peer is a test client that connects to the port for node-to-node traffic.
type peer struct {
	name  string
	creds *ca.Credentials // nil if the client has no certificate
	rank  rpc.Who         // the strictest access rule that the client satisfies
	why   string          // the expected error, if the client may not reach any endpoint
	// raft and gossip are true if the respective protocol accepts the client. alone is true if raft accepts
	// the client while there is no leader, when the manager's log may be outdated.
	raft, alone, gossip bool
	// unknownManager is true for a manager that is not in the server's state. While there is no quorum, it
	// may announce itself as the leader.
	unknownManager bool
}

// withoutLeader returns the client with the rights that it has while there is no leader.
func (p *peer) withoutLeader() *peer {
	if !p.unknownManager {
		return p
	}
	return &peer{name: p.name, creds: p.creds, rank: rpc.Certified, alone: p.alone}
}

func (p *peer) config(protocol string) *tls.Config {
	if p.creds == nil {
		return &tls.Config{InsecureSkipVerify: true, NextProtos: []string{protocol}}
	}
	c := p.creds.ClientConfig(protocol, ca.Peer{})
	c.VerifyConnection = nil // An attacker would not verify the server's certificate.
	return c
}

func (p *peer) transport(addr string) *cluster.Transport {
	return cluster.NewTransport(func(ctx context.Context, _ string) (*tls.Conn, error) {
		conn, err := (&tls.Dialer{Config: p.config(cluster.ProtocolHTTP)}).DialContext(ctx, "tcp", addr)
		if err != nil {
			return nil, err
		}
		return conn.(*tls.Conn), nil
	})
}

// expected returns the result that this client should get from an endpoint, according to the endpoint's access rule.
func (p *peer) expected(e rpc.Endpoint, leads bool) string {
	switch {
	case p.why != "":
		return p.why
	case p.rank < e.Who && p.creds == nil:
		return "401"
	case p.rank < e.Who:
		return "403"
	case e.Where == rpc.Leader && !leads:
		return "503"
	}
	return "200 reached"
}

// forged contains HTTP headers that a server could mistake for proof of the client's identity.
var forged = http.Header{
	"X-Forwarded-For":         {"127.0.0.1"},
	"Forwarded":               {"for=m1;by=m1"},
	"X-Forwarded-Client-Cert": {`Subject="CN=m1,OU=swarm-manager,O=c1"`},
	"X-Remote-User":           {"m1"},
	"Authorization":           {"Bearer m1"},
	"Redirect":                {"m1"},
	"Remote-Addr":             {"127.0.0.1"},
	"Forwarded-Cert":          {"m1"},
	session.LeaderHeader:      {"m1 127.0.0.1:1"},
}

func call(ctx context.Context, rt http.RoundTripper, method, path string, header http.Header) string {
	req, err := http.NewRequestWithContext(ctx, method, "https://cluster"+path, strings.NewReader("{}"))
	if err != nil {
		return err.Error()
	}
	if header != nil {
		req.Header = header.Clone()
	}
	resp, err := rt.RoundTrip(req)
	if err != nil {
		return "no answer: " + err.Error()
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	return fmt.Sprint(resp.StatusCode, " ", strings.TrimSpace(string(body)), " ", err)
}

// allEndpoints returns all endpoints of a manager, with stub handlers for the endpoints that other components
// provide.
func allEndpoints(m *manager) []rpc.Endpoint {
	common := unusedWorkerEndpoints()
	for i := range common {
		common[i].Handler = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "{}") })
	}
	return m.endpoints(common, http.NotFoundHandler(), http.NotFoundHandler())
}

// unusedWorkerEndpoints returns a worker's endpoints, with handlers that must not be called.
func unusedWorkerEndpoints() []rpc.Endpoint {
	return workerEndpoints(nil, membership.FollowedEpoch{}, nil, nil, nil, nil)
}

// probes returns a manager's endpoints with their real access rules, but with handlers that only respond "reached".
func probes(m *manager) []rpc.Endpoint {
	es := allEndpoints(m)
	for i := range es {
		es[i].Handler = http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "reached") })
	}
	return es
}

// requests returns the HTTP methods and a URL path that match an endpoint.
func requests(e rpc.Endpoint) (methods []string, path string) {
	methods, path = []string{e.Method}, strings.Replace(e.Pattern, "{id}", "c0ffee", 1)
	if e.Method == "" {
		methods = []string{"GET", "POST", "DELETE"}
	}
	return methods, strings.Replace(path, "{rest...}", "v1.44/nodes", 1)
}

// matrix is a test cluster of two managers, with clients that have every kind of credentials.
type matrix struct {
	*fleet
	m1, m2 *ship
	peers  []*peer
}

func newMatrix(t *testing.T) *matrix {
	f := newFleet(t)
	x := &matrix{fleet: f, m1: f.start("m1", cluster.Bootstrap, probes), m2: f.start("m2", cluster.Join, probes)}
	waitFor(t, "m1 leads", x.m1.Leading)
	if err := x.m1.raft.AddVoter(x.context(), "m2"); err != nil {
		t.Fatal(err)
	}
	x.m1.put(t, x.context(), &api.Cluster{Meta: api.Meta{ID: "c1"}},
		f.asRole("m1", swarm.NodeRoleManager), f.asRole("m2", swarm.NodeRoleManager), f.asRole("m3", swarm.NodeRoleManager),
		f.asRole("w1", swarm.NodeRoleWorker), f.asRole("demoted", swarm.NodeRoleWorker), f.asRole("promoted", swarm.NodeRoleManager))
	waitFor(t, "m2 has the state", func() bool { return x.m2.role("demoted") != "" })

	now, foreign := time.Now(), newRoot(t)
	const (
		removed = "403 node gone is not allowed to connect: it was removed from the cluster"
		later   = "403 node later is not allowed to connect: it was removed from the cluster"
		barred  = "no answer" // The TLS handshake fails. The tests of the cluster port check the exact error.
	)
	x.peers = []*peer{
		{name: "no certificate", rank: rpc.Anyone},
		{name: "worker", creds: issue(t, f.root, "w1", ca.RoleWorker, now), rank: rpc.Nodes, gossip: true},
		{name: "manager", creds: issue(t, f.root, "m3", ca.RoleManager, now), rank: rpc.OnlyManagers, raft: true, alone: true, gossip: true},
		{name: "server of raft", creds: issue(t, f.root, "m1", ca.RoleManager, now), rank: rpc.OnlyManagers, raft: true, alone: true, gossip: true},
		{name: "demoted manager with its old certificate", creds: issue(t, f.root, "demoted", ca.RoleManager, now), rank: rpc.Nodes, gossip: true},
		{name: "promoted worker with its old certificate", creds: issue(t, f.root, "promoted", ca.RoleWorker, now), rank: rpc.Nodes, gossip: true},
		{name: "foreign worker", creds: issue(t, foreign, "w1", ca.RoleWorker, now), why: barred},
		{name: "foreign manager", creds: issue(t, foreign, "m1", ca.RoleManager, now), why: barred},
		{name: "expired worker", creds: issue(t, f.root, "w1", ca.RoleWorker, now.Add(-200*24*time.Hour)), why: barred},
		{name: "expired manager", creds: issue(t, f.root, "m1", ca.RoleManager, now.Add(-200*24*time.Hour)), why: barred},
		{name: "removed worker", creds: issue(t, f.root, "gone", ca.RoleWorker, now), why: removed},
		{name: "removed manager", creds: issue(t, f.root, "gone", ca.RoleManager, now), why: removed, unknownManager: true},
		{name: "manager that this one cannot have heard of", creds: issueSince(t, f.root, "later", ca.RoleManager, now, 1<<40), why: later, alone: true, unknownManager: true},
		{name: "worker that this one cannot have heard of", creds: issueSince(t, f.root, "later", ca.RoleWorker, now, 1<<40), why: later},
		{name: "demoted manager that may have been promoted since", creds: issueSince(t, f.root, "demoted", ca.RoleManager, now, 1<<40), rank: rpc.Nodes, alone: true, gossip: true},
	}
	return x
}

// check sends requests to all endpoints of one manager, with every combination of client and headers. On a
// busy machine the leader can change unexpectedly, and responses received during such a change are ignored.
func (x *matrix) check(s *ship, when string, leads, led bool) {
	x.t.Helper()
	var wrong []string
	for range 20 {
		if led {
			x.leadBy(x.m1)
		}
		term := s.raft.Stats().Term
		wrong = x.answers(s, leads, led)
		if len(wrong) == 0 {
			return
		}
		if id, _ := s.raft.Leader(); s.raft.Stats().Term == term && (id != "") == led {
			break
		}
	}
	for _, w := range wrong {
		x.t.Errorf("%s: %s", when, w)
	}
}

// leadBy transfers leadership to the manager s and waits until s is the leader.
func (x *matrix) leadBy(s *ship) {
	x.t.Helper()
	waitFor(x.t, "the right manager leads", func() bool {
		for _, other := range []*ship{x.m1, x.m2} {
			if other != s && other.Leading() {
				_ = other.raft.TransferLeadership(x.context(), "") // There are only two managers, so leadership goes to s.
			}
		}
		return s.Leading()
	})
}

// answers calls every endpoint of a manager as every client, and returns the responses that differ from the
// expected ones.
func (x *matrix) answers(s *ship, leads, led bool) (wrong []string) {
	addr := s.port.Addr().String()
	peers := slices.Clone(x.peers)
	if !led {
		for i, p := range peers {
			peers[i] = p.withoutLeader()
		}
	}
	for _, p := range peers {
		rt := p.transport(addr)
		for _, e := range allEndpoints(s.manager) {
			methods, path := requests(e)
			for _, method := range methods {
				for kind, header := range map[string]http.Header{"": nil, ", with forged headers": forged} {
					want, got := p.expected(e, leads), call(x.context(), rt, method, path, header)
					// A forbidden endpoint must never be reached, regardless of which manager is the leader.
					if p.withoutLeader().expected(e, true) != "200 reached" && strings.Contains(got, "reached") {
						x.t.Errorf("%s%s: %s %s: %q", p.name, kind, method, path, got)
					}
					if !strings.HasPrefix(got, want) || (want != "200 reached" && strings.Contains(got, "reached")) {
						wrong = append(wrong, fmt.Sprintf("%s%s: %s %s: %q, want %q", p.name, kind, method, path, got, want))
					}
				}
			}
		}
		for _, path := range []string{"/", "/nodes", "/shoal", "/shoal/", "/shoal/apinodes", "/shoal/session/call/", "/shoal/join/x"} {
			want := p.why
			if want == "" {
				want = "404"
			}
			if got := call(x.context(), rt, "GET", path, nil); !strings.HasPrefix(got, want) {
				wrong = append(wrong, fmt.Sprintf("%s: %s: %q, want %q", p.name, path, got, want))
			}
		}
		rt.CloseIdleConnections()
	}
	var (
		all sync.WaitGroup
		mu  sync.Mutex
	)
	for _, p := range peers {
		for protocol, want := range map[string]bool{cluster.ProtocolRaft: p.raft || !led && p.alone, cluster.ProtocolGossip: p.gossip} {
			all.Go(func() {
				if got := letIn(addr, p.config(protocol), want); got != want {
					mu.Lock()
					defer mu.Unlock()
					wrong = append(wrong, fmt.Sprintf("%s on %s: let in %v, want %v", p.name, protocol, got, want))
				}
			})
		}
	}
	all.Wait()
	return wrong
}

// letIn reports whether the cluster port keeps an idle connection open. If the connection is expected to be
// refused, letIn waits longer, because the machine may be busy.
func letIn(addr string, config *tls.Config, expected bool) bool {
	conn, err := tls.Dial("tcp", addr, config)
	if err != nil {
		return false
	}
	defer conn.Close()
	wait := 30 * time.Second
	if expected {
		wait = 500 * time.Millisecond
	}
	_ = conn.SetReadDeadline(time.Now().Add(wait))
	_, err = conn.Read(make([]byte, 1))
	var ne net.Error
	return errors.As(err, &ne) && ne.Timeout()
}

// TestWhoMayCallWhat calls every endpoint with every kind of client. It does so on the leader, on a follower,
// and on a manager that has no leader.
func TestWhoMayCallWhat(t *testing.T) {
	if testing.Short() {
		t.Skip("makes thousands of requests and TLS handshakes")
	}
	x := newMatrix(t)
	x.check(x.m1, "on the leader", true, true)
	x.check(x.m2, "on a follower", false, true)
	relay := ca.Identity{NodeID: "later", Role: ca.RoleWorker, ClusterID: "c1"}
	if x.m2.node.Admit(relay, cluster.ProtocolCarry) == nil {
		t.Error("a manager with a quorum admits an unknown relay")
	}
	x.m1.stop()
	// When m1 stops, it transfers leadership to m2. m2 stays the leader until it notices that it has no quorum.
	waitFor(t, "m2 has lost the quorum", func() bool { return x.m2.raft.Quorum() == cluster.QuorumLost })
	x.check(x.m2, "without a leader", false, false)

	// In a WireGuard network without UDP, a session with a new leader needs a relay, which may be new too.
	if err := x.m2.node.Admit(relay, cluster.ProtocolCarry); err != nil {
		t.Errorf("an unknown worker as the relay: %v", err)
	}
}

// TestNobodyGetsThroughDuringALeaderChange sends requests continuously while the leader changes, and checks
// that no request reaches a forbidden endpoint.
func TestNobodyGetsThroughDuringALeaderChange(t *testing.T) {
	x := newMatrix(t)
	ctx, cancel := context.WithCancel(x.context())
	var asking sync.WaitGroup
	for _, s := range []*ship{x.m1, x.m2} {
		for _, p := range x.peers {
			asking.Go(func() {
				rt := p.transport(s.port.Addr().String())
				defer rt.CloseIdleConnections()
				for ctx.Err() == nil {
					for _, e := range allEndpoints(s.manager) {
						methods, path := requests(e)
						allowed := p.withoutLeader().expected(e, true) == "200 reached"
						if got := call(ctx, rt, methods[0], path, forged); !allowed && strings.Contains(got, "reached") {
							t.Errorf("%s: %s: %s", p.name, path, got)
						}
					}
				}
			})
		}
	}
	for range 4 {
		// On a busy machine the leader can also change unexpectedly, so ask whichever manager is currently
		// the leader to transfer leadership.
		waitFor(t, "the leader hands over", func() bool {
			for _, s := range []*ship{x.m1, x.m2} {
				if s.Leading() && s.raft.TransferLeadership(x.context(), "") == nil {
					return true
				}
			}
			return false
		})
		waitFor(t, "somebody leads again", func() bool { return x.m1.Leading() || x.m2.Leading() })
	}
	cancel()
	asking.Wait()
}

// TestADemotedManagerIsHeardNoMore checks that a raft stream that a manager opened before its demotion is closed.
func TestADemotedManagerIsHeardNoMore(t *testing.T) {
	x := newMatrix(t)
	for _, p := range x.peers {
		if p.name != "manager" {
			continue
		}
		conn, err := tls.Dial("tcp", x.m2.port.Addr().String(), p.config(cluster.ProtocolRaft))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		heard := func() bool {
			if _, err := conn.Write([]byte{0}); err != nil {
				return false
			}
			_ = conn.SetReadDeadline(time.Now().Add(200 * time.Millisecond))
			_, err := conn.Read(make([]byte, 1))
			var ne net.Error
			return errors.As(err, &ne) && ne.Timeout()
		}
		if !heard() {
			t.Fatal("a manager is not heard")
		}
		x.m1.put(t, x.context(), x.asRole("m3", swarm.NodeRoleWorker))
		waitFor(t, "m2 knows", func() bool { return x.m2.role("m3") == swarm.NodeRoleWorker })
		if heard() {
			t.Error("it was demoted, and its stream is still read")
		}
		if letIn(x.m2.port.Addr().String(), p.config(cluster.ProtocolRaft), false) {
			t.Error("it was demoted, and opened another stream")
		}
	}
}

// TestAManagerOfYesterdayStaysOut checks that a starting manager does not accept a former manager based on
// outdated state. Until a leader is elected, a starting manager only has the state of its last snapshot.
func TestAManagerOfYesterdayStaysOut(t *testing.T) {
	if testing.Short() {
		t.Skip("waits for two clusters in real time")
	}
	for name, snapshot := range map[string]bool{"without a snapshot": false, "with one of when it was a manager": true} {
		t.Run(name, func(t *testing.T) {
			f := newFleet(t)
			m1 := f.start("m1", cluster.Bootstrap, probes)
			waitFor(t, "m1 leads", m1.Leading)
			m1.put(t, f.context(), &api.Cluster{Meta: api.Meta{ID: "c1"}}, f.asRole("m1", swarm.NodeRoleManager))
			ships := map[string]*ship{}
			certs := map[string]*ca.Credentials{}
			for _, id := range []string{"m2", "gone", "demoted"} {
				f.since = m1.raft.Stats().AppliedIndex
				ships[id] = f.start(id, cluster.Join, probes)
				certs[id] = issueSince(t, f.root, id, ca.RoleManager, time.Now(), f.since)
				m1.put(t, f.context(), f.asRole(id, swarm.NodeRoleManager))
				if err := m1.raft.AddVoter(f.context(), id); err != nil {
					t.Fatal(err)
				}
			}
			m2 := ships["m2"]
			waitFor(t, "m2 has the state", func() bool { return m2.role("demoted") != "" })
			if snapshot {
				if err := m2.raft.Snapshot(f.context()); err != nil {
					t.Fatal(err)
				}
			}
			for _, id := range []string{"gone", "demoted"} {
				if err := m1.raft.RemoveServer(f.context(), id); err != nil {
					t.Fatal(err)
				}
				ships[id].stop()
			}
			m1.put(t, f.context(), f.asRole("demoted", swarm.NodeRoleWorker))
			err := m1.store.Update(f.context(), func(tx *store.Tx) error { return tx.Delete(api.KindNode, "gone") })
			if err != nil {
				t.Fatal(err)
			}
			waitFor(t, "m2 has that as well", func() bool { return m2.role("gone") == "" && m2.role("demoted") == swarm.NodeRoleWorker })
			m2.stop()
			m1.stop()

			m2 = f.again(m2)
			addr := m2.port.Addr().String()
			for id, want := range map[string]bool{"m2": true, "gone": false, "demoted": false} {
				p := peer{creds: certs[id]}
				if got := letIn(addr, p.config(cluster.ProtocolRaft), want); got != want {
					t.Errorf("%s: let in %v, want %v", id, got, want)
				}
			}
			if m2.role("demoted") == swarm.NodeRoleWorker {
				t.Fatal("m2 knows what came after its snapshot: nothing was tested")
			}
		})
	}
}

// TestAManagerThatWasAwayIsBroughtUpToDate checks that a manager catches up after it was down while all other
// managers were replaced by nodes that it does not know.
func TestAManagerThatWasAwayIsBroughtUpToDate(t *testing.T) {
	f := newFleet(t)
	ships := map[string]*ship{"a": f.start("a", cluster.Bootstrap, probes)}
	leads := func() *ship {
		var found *ship
		waitFor(t, "somebody leads", func() bool {
			for _, s := range ships {
				if s.Leading() {
					found = s
				}
			}
			return found != nil
		})
		return found
	}
	leads().put(t, f.context(), &api.Cluster{Meta: api.Meta{ID: "c1"}}, f.asRole("a", swarm.NodeRoleManager))
	add := func(id string) {
		t.Helper()
		f.since = leads().raft.Stats().AppliedIndex
		ships[id] = f.start(id, cluster.Join, probes)
		l := leads()
		l.put(t, f.context(), f.asRole(id, swarm.NodeRoleManager))
		if err := l.raft.AddVoter(f.context(), id); err != nil {
			t.Fatal(err)
		}
		waitFor(t, id+" has the state", func() bool { return ships[id].role(id) != "" })
	}
	remove := func(id string) {
		t.Helper()
		if l := leads(); l == ships[id] {
			// Raft gives up a transfer after one election timeout, so managers repeat it, too.
			waitFor(t, "c leads instead of "+id, func() bool {
				return ships["c"].Leading() || leads().raft.TransferLeadership(f.context(), "c") == nil
			})
			waitFor(t, id+" leads no more", func() bool { return !l.Leading() })
		}
		l := leads()
		if err := l.raft.RemoveServer(f.context(), id); err != nil {
			t.Fatal(err)
		}
		l.put(t, f.context(), f.asRole(id, swarm.NodeRoleWorker))
		ships[id].stop()
		delete(ships, id)
	}
	add("b")
	add("away")
	away := ships["away"]
	leads().put(t, f.context(), f.asRole("w1", swarm.NodeRoleWorker))
	waitFor(t, "it has all of the state", func() bool { return away.role("w1") != "" })
	// Take a snapshot so that the manager has cluster state when it restarts.
	if err := away.raft.Snapshot(f.context()); err != nil {
		t.Fatal(err)
	}
	away.stop()
	delete(ships, "away")
	add("c")
	remove("a")
	add("d")
	remove("b")
	add("e")

	away = f.again(away)
	waitFor(t, "it has what happened while it was away", func() bool {
		return away.role("b") == swarm.NodeRoleWorker && away.role("e") == swarm.NodeRoleManager
	})
}

// TestAStrangerGetsOneThingAtATime checks that a second concurrent request on an unauthenticated connection
// closes the connection, which also aborts the first request.
func TestAStrangerGetsOneThingAtATime(t *testing.T) {
	f := newFleet(t)
	m := f.start("m1", cluster.Bootstrap, allEndpoints)
	waitFor(t, "m1 leads", m.Leading)
	stranger := &peer{}
	rt := stranger.transport(m.port.Addr().String())
	defer rt.CloseIdleConnections()
	body, rest := io.Pipe() // This request body stays open until the test closes it.
	defer rest.Close()
	req, err := http.NewRequestWithContext(f.context(), http.MethodPost, "https://cluster"+membership.JoinCall.Path, body)
	if err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() {
		resp, err := rt.RoundTrip(req)
		if err == nil {
			resp.Body.Close()
		}
		ended <- err
	}()
	if _, err := rest.Write([]byte(`{"Addr":"`)); err != nil { // Once this write returns, the first request is in progress.
		t.Fatal(err)
	}
	waitFor(t, "a second request fails", func() bool {
		got := call(f.context(), rt, http.MethodGet, "/", nil)
		return !strings.HasPrefix(got, "404")
	})
	if err := <-ended; err == nil {
		t.Error("the first request was answered all the same")
	}
}

// TestBodiesOfNoAndOfHugeLength checks that a request body with no length or a huge length neither obtains a
// certificate nor bypasses an access rule.
func TestBodiesOfNoAndOfHugeLength(t *testing.T) {
	f := newFleet(t)
	m := f.start("m1", cluster.Bootstrap, allEndpoints)
	waitFor(t, "m1 leads", m.Leading)
	m.put(t, f.context(), &api.Cluster{Meta: api.Meta{ID: "c1"}}, f.asRole("m1", swarm.NodeRoleManager), f.asRole("w1", swarm.NodeRoleWorker))
	before := m.raft.Stats().LastIndex
	addr := m.port.Addr().String()
	for _, p := range []*peer{{name: "no certificate"}, {name: "worker", creds: issue(t, f.root, "w1", ca.RoleWorker, time.Now())}} {
		for _, path := range []string{membership.JoinCall.Path, membership.RenewCall.Path, membership.ExpiredCall.Path, membership.LockCall.Path, rpc.PathAPI + "/nodes"} {
			for name, body := range map[string]io.Reader{
				"none":          nil,
				"empty":         http.NoBody,
				"unknown empty": io.MultiReader(strings.NewReader("")),
				"huge":          strings.NewReader(strings.Repeat(" ", 16*rpc.MaxBody)),
				"unknown huge":  io.MultiReader(strings.NewReader(`{"Addr":"` + strings.Repeat("x", 16*rpc.MaxBody))),
			} {
				req, err := http.NewRequestWithContext(f.context(), http.MethodPost, "https://cluster"+path, body)
				if err != nil {
					t.Fatal(err)
				}
				rt := p.transport(addr)
				if resp, err := rt.RoundTrip(req); err == nil {
					if resp.StatusCode < 400 {
						t.Errorf("%s: %s with a body of length %s: %s", p.name, path, name, resp.Status)
					}
					resp.Body.Close()
				}
				rt.CloseIdleConnections()
			}
		}
	}
	if after := m.raft.Stats().LastIndex; after != before {
		t.Errorf("the log went from %d to %d", before, after)
	}
}

// TestALeavingManagerIsOutWhenItHasItsAnswer checks that a leaving manager is removed from raft before it
// receives the response to its leave request. The manager stops after the response, and in a cluster of two
// managers the remaining one would otherwise lose quorum.
func TestALeavingManagerIsOutWhenItHasItsAnswer(t *testing.T) {
	f := newFleet(t)
	m1, m2 := f.start("m1", cluster.Bootstrap, allEndpoints), f.start("m2", cluster.Join, allEndpoints)
	waitFor(t, "m1 leads", m1.Leading)
	if err := m1.raft.AddVoter(f.context(), "m2"); err != nil {
		t.Fatal(err)
	}
	m1.put(t, f.context(), &api.Cluster{Meta: api.Meta{ID: "c1"}}, f.asRole("m1", swarm.NodeRoleManager), f.asRole("m2", swarm.NodeRoleManager))

	ctx, cancel := context.WithCancel(f.context())
	var leads sync.WaitGroup
	leads.Go(func() { _ = m1.Lead(ctx) })
	rt := (&peer{creds: issue(t, f.root, "m2", ca.RoleManager, time.Now())}).transport(m1.port.Addr().String())
	defer rt.CloseIdleConnections()
	if got := call(f.context(), rt, http.MethodPost, membership.LeaveCall.Path, nil); got != "200 {} <nil>" {
		t.Fatal(got)
	}
	if servers := m1.raft.Stats().Servers; len(servers) != 1 {
		t.Errorf("raft's servers: %v", servers)
	}
	m2.stop()
	m1.put(t, f.context(), f.asRole("w1", swarm.NodeRoleWorker))
	cancel()
	leads.Wait()
}
