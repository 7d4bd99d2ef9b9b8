package nodenet

import (
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/ca"
)

func TestDeviceIsUpFromDisk(t *testing.T) {
	w, dir := newWorld(t), t.TempDir()
	n, d := w.network(dir, "w1", View{})
	if files, _ := os.ReadDir(dir); d.sets.Load() != 0 || len(files) != 0 {
		t.Fatalf("without a network: %d calls, files %v", d.sets.Load(), files)
	}
	path := filepath.Join(dir, Dir, peersFile)
	change := func(v View) os.FileInfo {
		n.offer(v, true)
		w.must(n.apply(t.Context()))
		info, err := os.Stat(path)
		w.must(err)
		return info
	}
	first := change(view(0, 1, peer("m1", 1, 1)))
	if again := change(view(0, 2, peer("m1", 1, 1))); !os.SameFile(first, again) || d.sets.Load() != 1 || first.Mode().Perm() != 0o600 {
		t.Errorf("the same peers again: %d calls, same file: %v, mode %s", d.sets.Load(), os.SameFile(first, again), first.Mode())
	}
	change(view(0, 3, peer("m1", 1, 2, 1)))
	if _, rebooted := w.network(dir, "w1", View{}); !reflect.DeepEqual(rebooted.config.Load(), d.config.Load()) {
		t.Errorf("after a reboot: %+v, before: %+v", rebooted.config.Load(), d.config.Load())
	}

	w.must(os.WriteFile(path, []byte("{"), 0o600))
	if _, damaged := w.network(dir, "w1", view(0, 0)); damaged.config.Load().Private != d.config.Load().Private {
		t.Error("the key is lost with the peers")
	}
}

func TestProcessIsStartedAgain(t *testing.T) {
	w := newWorld(t)
	n := w.start("w1")
	for i := range int32(2) {
		n.device.crash <- struct{}{}
		w.until("the device is set again", func() bool { return n.device.sets.Load() == i+2 })
	}
}

func TestForwardLeadsOnlyToManagers(t *testing.T) {
	w := newWorld(t)
	m, door, other := w.start("m1"), w.start("w1"), w.start("w2")
	token := ca.Token{Digest: ca.Digest(w.root.Cert), Secret: ca.NewSecret()}
	dial := func(addr, to string) (string, error) {
		conn, via, err := cluster.DialThrough(t.Context(), addr, to, ca.AnyNodeConfig(cluster.ProtocolForward, token), ca.JoinConfig(cluster.ProtocolHTTP, token))
		if err != nil {
			return err.Error(), err
		}
		defer conn.Close()
		return via.NodeID + " to " + cluster.ViaOf(conn).NodeID, nil
	}
	if got, _ := dial(door.addr(), ""); !strings.Contains(got, "node w1 cannot reach any manager") {
		t.Errorf("without peers: %s", got)
	}
	door.tell(1, m.self, other.self)
	for to, want := range map[string]string{"": "w1 to m1", "m1": "w1 to m1", "w2": `cannot reach manager "w2"`, other.addr(): "cannot reach manager"} {
		if got, _ := dial(door.addr(), to); !strings.Contains(got, want) {
			t.Errorf("to %q: %s", to, got)
		}
	}
	usual := cluster.NewPort(cluster.PortConfig{Addr: "127.0.0.1:0", Credentials: m.Credentials})
	w.run(usual.Run)
	<-usual.Ready()
	if _, err := dial(usual.Addr().String(), ""); !errors.Is(err, cluster.ErrNoForward) {
		t.Errorf("in a cluster without the network: %v", err)
	}
}

// TestNodeThatWasAway covers a returning node that has lost its WireGuard files. The node knows only the
// address through which it joined the cluster, and that address now belongs to a worker.
func TestNodeThatWasAway(t *testing.T) {
	w := newWorld(t)
	follower, leader, door := w.start("m1"), w.start("m2"), w.start("w1")
	away := w.start("w2", door.addr())
	w.leader.Store(leader)
	follower.tell(9, leader.self, away.stale())
	leader.tell(9, follower.self, away.stale())
	door.tell(9, follower.self, leader.self)
	away.Online(false)
	w.until("it has the managers' keys, and the leader has its own", func() bool {
		key, _ := w.stored.Load("w2")
		return key == away.key().String() && away.device.accepts(leader) && away.device.accepts(follower) && away.moved.Load() == "m2"
	})
	w.until("it has saved who answers at the address", func() bool {
		s, _ := loadPeers(away.cfg.DataDir)
		return len(s.Contacts) == 1 && s.Contacts[0].NodeID == "w1"
	})
}

func TestManagersFindEachOtherWithoutALeader(t *testing.T) {
	w := newWorld(t)
	stayed, away := w.start("m1"), w.start("m2")
	stayed.tell(9, away.stale())
	away.tell(3, stayed.stale())
	if err := away.register(t.Context(), nil); err == nil || !strings.Contains(err.Error(), "manager m1 does not know of any leader") {
		t.Errorf("registered: %v", err)
	}
	w.until("each has the other's key", func() bool { return stayed.device.accepts(away) && away.device.accepts(stayed) })
}

func TestLostManagerDoesNotTakeItsSuccessorsPlace(t *testing.T) {
	w := newWorld(t)
	leader, lost := w.start("m1"), w.start("m9")
	w.leader.Store(leader)
	leader.tell(9, lost.stale())
	err := lost.register(t.Context(), []string{leader.addr()})
	if _, stored := w.stored.Load("m9"); stored || err == nil || !strings.Contains(err.Error(), "node m9 is already connected") {
		t.Errorf("stored: %v, %v", stored, err)
	}
}

func TestCarry(t *testing.T) {
	w := newWorld(t)
	relay, n := w.start("m1"), w.start("w1")
	known := relay.stale()
	// The first endpoint address belongs to a different node.
	known.Endpoints = append([]netip.AddrPort{n.self.Inside()}, known.Endpoints...)
	n.tell(1, known)
	relay.tell(1, n.stale())
	carried := func(want int32) func() bool {
		return func() bool { return n.device.carried.Load() == want && relay.device.carried.Load() == want }
	}
	n.device.unreached <- []netip.Addr{relay.self.Addr}
	w.until("both devices have the connection", carried(1))
	relay.mu.Lock()
	if len(relay.introduced) > 0 {
		t.Error("a node with a session accepts a key that the leader has not named")
	}
	relay.mu.Unlock()
	n.device.unreached <- nil
	w.until("it ends when UDP works", carried(0))

	n.device.unreached <- []netip.Addr{relay.self.Addr}
	w.until("there is a new one", carried(1))
	relay.tell(2)
	w.until("it ends when the node is removed", func() bool { return carried(0)() && len(relay.device.config.Load().Peers) == 0 })
	_, conn, err := n.dialRelay(t.Context(), relay.self.Addr)
	w.must(err)
	if err := n.carry(t.Context(), "m1", conn, unacknowledged); err == nil || !strings.Contains(err.Error(), "read the key of node m1") {
		t.Errorf("a removed node: %v", err)
	}
}

// TestRelayThatWasAway covers a returning relay node that cannot connect to any other node. The relay learns
// the WireGuard keys of other nodes when they connect to it.
func TestRelayThatWasAway(t *testing.T) {
	w := newWorld(t)
	relay, n := w.start("m1"), w.start("m2")
	behindNAT := n.stale()
	behindNAT.Endpoints = nil
	n.tell(9, relay.self)
	relay.tell(1, behindNAT)
	relay.Online(false)
	n.device.unreached <- []netip.Addr{relay.self.Addr}
	w.until("it has the key", func() bool { return relay.device.accepts(n) })
}
