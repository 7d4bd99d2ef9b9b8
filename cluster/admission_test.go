package cluster

import (
	"testing"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/cluster/store"
)

func TestWorkerThatJoinedAfterTheSnapshot(t *testing.T) {
	snapshot := store.New()
	err := snapshot.Update(t.Context(), func(tx *store.Tx) error { return tx.Put(&api.Cluster{Meta: api.Meta{ID: "c"}}) })
	if err != nil {
		t.Fatal(err)
	}
	var last *api.NodeState
	n := &Node{Raft: &Raft{}, nodes: snapshot, lastState: func() *api.NodeState { return last }}
	expect := func(what, nodeID string, want bool) {
		t.Helper()
		if err := n.Admit(ca.Identity{NodeID: nodeID, Role: ca.RoleWorker}, ProtocolHTTP); (err == nil) != want {
			t.Errorf("%s: %v", what, err)
		}
	}
	expect("no saved state", "worker", false)
	last = &api.NodeState{Index: snapshot.View().Index + 1, Peers: map[string]api.Peer{"worker": {}}}
	expect("joined after the snapshot", "worker", true)
	expect("in neither state", "other", false)
	last.Index = snapshot.View().Index - 1
	expect("removed after the saved state", "worker", false)
}
