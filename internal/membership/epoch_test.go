package membership

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/cluster/rpc"
)

// newManager returns the identity and credentials of the manager of a new cluster.
func newManager(t *testing.T) (Identity, *ca.Credentials) {
	id := Identity{NodeID: "m1", ClusterID: "c1", ListenAddr: "0.0.0.0:2377", AdvertiseAddr: "192.0.2.1:2377", DataPathAddr: "192.0.2.1"}
	_, bundle, err := newLife("").newCluster(swarm.InitRequest{}, &id, swarm.NodeDescription{}, nil)
	if err != nil {
		t.Fatal(err)
	}
	creds, err := ca.NewCredentials(bundle)
	if err != nil {
		t.Fatal(err)
	}
	return id, creds
}

func TestFollowedEpoch(t *testing.T) {
	id, creds := newManager(t)
	start := func() (string, FollowedEpoch) {
		dir := t.TempDir()
		p := Plan{Record: NewRecord(dir, id), Credentials: creds}
		return dir, p.FollowedEpoch(zap.NewNop())
	}
	const electionBits = 28
	now := cluster.NextEpoch(time.Now())
	first, restored, again := uint64(5), uint64(now)<<electionBits+1, uint64(now+1)<<electionBits+1
	follows := func(a FollowedEpoch, term uint64, want bool) []byte {
		t.Helper()
		ok, instead := a.Follow(term, a.claim(term))
		if ok != want {
			t.Errorf("follows a leader of term %x: %v", term, ok)
		}
		return instead
	}

	dir, node := start()
	follows(node, first, true)
	follows(node, restored, true)
	follows(node, restored+7, true) // Elections have increased the Raft term.
	proof := follows(node, first, false)
	follows(node, first, false)

	saved, ok, err := loadIdentity(dir)
	if err != nil || !ok {
		t.Fatalf("%v, %v", ok, err)
	}
	later := Plan{Record: NewRecord(dir, saved), Credentials: creds}
	follows(later.FollowedEpoch(zap.NewNop()), first, false)

	_, manager := start()
	manager.Receive(nil)
	manager.Receive([]byte(`{"Epoch":68719476735}`))
	follows(manager, first, true)
	if by, e := manager.Receive(proof); by.NodeID != "m1" || e != now {
		t.Errorf("the proof is by %s, for epoch %x", by.NodeID, e)
	}
	follows(manager, first, false)
	follows(manager, again, true)
	manager.Receive(proof) // The proof arrives late.
	follows(manager, restored, false)
}

// TestClaimIsRenewed checks that after a root CA rotation, a node holds a leadership claim that can be
// verified by managers that trust only the new root.
func TestClaimIsRenewed(t *testing.T) {
	id, before := newManager(t)
	_, after := newManager(t)
	with := func(creds *ca.Credentials) (string, FollowedEpoch) {
		dir := t.TempDir()
		p := Plan{Record: NewRecord(dir, id), Credentials: creds}
		return dir, p.FollowedEpoch(zap.NewNop())
	}
	epoch := cluster.NextEpoch(time.Now())
	term := uint64(epoch) << 28
	_, oldLeader := with(before)
	_, leader := with(after)
	dir, node := with(after)
	for _, claim := range [][]byte{oldLeader.claim(term), leader.claim(term), nil} {
		if ok, _ := node.Follow(term, claim); !ok {
			t.Fatal("the node left its leader")
		}
	}
	saved, _, err := loadIdentity(dir)
	if err != nil {
		t.Fatal(err)
	}
	_, restored := with(after)
	if _, e := restored.Receive(saved.Claim); e != epoch {
		t.Errorf("a restored manager learns of epoch %x, want %x", e, epoch)
	}
}

// asManager returns an HTTP request as it would be sent by a manager with the given credentials.
func asManager(t *testing.T, creds *ca.Credentials, path string, body any) *http.Request {
	t.Helper()
	raw, err := json.Marshal(body)
	if err != nil {
		t.Fatal(err)
	}
	claim, err := creds.Claim(1)
	if err != nil {
		t.Fatal(err)
	}
	chain, err := ca.ParseCertificates(claim.Chain)
	if err != nil {
		t.Fatal(err)
	}
	r := httptest.NewRequest(http.MethodPost, path, bytes.NewReader(raw))
	r.TLS = &tls.ConnectionState{PeerCertificates: chain, VerifiedChains: [][]*x509.Certificate{chain}}
	return r
}

// thereAndAway returns two TCP addresses: the first accepts connections, and the second refuses them.
func thereAndAway(t *testing.T) (there, away netip.AddrPort) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	// Bind a socket without listening, so that connections are refused and no other process can take the port.
	fd, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = unix.Close(fd) })
	if err := unix.Bind(fd, &unix.SockaddrInet4{Addr: [4]byte{127, 0, 0, 1}}); err != nil {
		t.Fatal(err)
	}
	own, err := unix.Getsockname(fd)
	if err != nil {
		t.Fatal(err)
	}
	at := own.(*unix.SockaddrInet4)
	return netip.MustParseAddrPort(l.Addr().String()), netip.AddrPortFrom(netip.AddrFrom4(at.Addr), uint16(at.Port))
}

// TestManagerOutOfReach checks that a node does not switch from its current manager to a manager that it
// cannot connect to.
func TestManagerOutOfReach(t *testing.T) {
	id, creds := newManager(t)
	p := Plan{Record: NewRecord(t.TempDir(), id), Credentials: creds}
	node := p.FollowedEpoch(zap.NewNop())
	claim := node.claim(uint64(cluster.NextEpoch(time.Now())) << 28)
	hear := func(at netip.AddrPort) (follows bool) {
		t.Helper()
		message := EpochMessage{Addr: at.String(), Claim: claim}
		r := asManager(t, creds, EpochCall.Path, message)
		if _, err := node.AnswerEpoch(rpc.NewManagers(nil))(r, message); err != nil {
			t.Fatal(err)
		}
		ok, _ := node.Follow(5, nil)
		return ok
	}
	there, away := thereAndAway(t)
	if !hear(away) {
		t.Error("the node left its manager")
	}
	if hear(there) {
		t.Error("the node did not follow the new manager")
	}
}

// TestLeaderWithoutClaim checks when a node accepts the address of a leader of the first epoch, which has no claim.
func TestLeaderWithoutClaim(t *testing.T) {
	id, creds := newManager(t)
	there, away := thereAndAway(t)
	// Each case starts with a node that has lost its managers, and an unknown leader that has a newer state.
	type situation struct {
		node     FollowedEpoch
		managers *rpc.Managers
		message  EpochMessage
	}
	listLeader := func(s *situation) {
		s.managers = rpc.NewManagers([]swarm.Peer{{NodeID: id.NodeID, Addr: away.String()}})
	}
	for name, c := range map[string]struct {
		change func(*situation)
		want   string
	}{
		"new leader":                   {func(*situation) {}, there.String()},
		"node has no state":            {func(s *situation) { s.node.State = func() *api.NodeState { return nil } }, there.String()},
		"another attempt has failed":   {func(s *situation) { s.node.Online(false) }, there.String()},
		"unreachable leader":           {func(s *situation) { s.message.Addr = away.String() }, ""},
		"clone of a known manager":     {listLeader, away.String()},
		"saved former manager":         {func(s *situation) { s.managers.WithFormer([]string{id.NodeID}) }, ""},
		"unknown manager, older state": {func(s *situation) { s.message.Index = 99 }, ""},
		"leader of release 0.3.0":      {func(s *situation) { s.message.Index = 0 }, ""},
		"node has a session":           {func(s *situation) { s.node.Online(true) }, ""},
		"session has just ended": {func(s *situation) {
			s.node.Online(true)
			s.node.Online(false)
		}, ""},
		"node has just started": {func(s *situation) {
			p := Plan{Record: s.node.record, Credentials: creds}
			s.node = p.FollowedEpoch(zap.NewNop())
		}, ""},
		"snapshot of a demoted manager": {func(s *situation) {
			listLeader(s)
			s.managers.Update(&api.Node{}, map[string]api.Peer{id.NodeID: {}, "m2": {Manager: true}})
		}, ""},
		"replaced leader": {func(s *situation) { s.node.Receive(s.node.claim(uint64(cluster.NextEpoch(time.Now())) << 28)) }, ""},
	} {
		t.Run(name, func(t *testing.T) {
			p := Plan{Record: NewRecord(t.TempDir(), id), Credentials: creds}
			s := situation{node: p.FollowedEpoch(zap.NewNop()), managers: rpc.NewManagers(nil), message: EpochMessage{Addr: there.String(), Index: 101}}
			s.node.State = func() *api.NodeState { return &api.NodeState{Index: 100} }
			lost := time.Now().Add(-unknownLeaderDelay)
			s.node.offlineSince.Store(&lost)
			c.change(&s)
			if _, err := s.node.AnswerEpoch(s.managers)(asManager(t, creds, EpochCall.Path, s.message), s.message); err != nil {
				t.Fatal(err)
			}
			if got, _ := s.managers.Addr(id.NodeID); got != c.want {
				t.Errorf("the leader has the address %q, want %q", got, c.want)
			}
		})
	}
}
