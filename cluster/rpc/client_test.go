package rpc

import (
	"errors"
	"testing"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster"
)

// nowhere is a fake host address lookup that never finds an address.
type nowhere struct{}

func (nowhere) Addr(string) (string, bool) { return "", false }

// TestLeadersRefusalIsTold checks that EachManager returns the error from the leader, regardless of the order
// in which the managers are asked.
func TestLeadersRefusalIsTold(t *testing.T) {
	managers := []swarm.Peer{{NodeID: "a", Addr: "192.0.2.1:2377"}, {NodeID: "b", Addr: "192.0.2.2:2377"}, {NodeID: "c", Addr: "192.0.2.3:2377"}}
	removed := errdefs.ErrPermissionDenied.WithMessage("node w was removed")
	for turn := range managers {
		list := NewManagers(managers)
		list.turn = turn
		c := NewClient(ClientConfig{Self: swarm.Peer{NodeID: "w"}, Cluster: &cluster.Node{}, Managers: list, Hosts: nowhere{}})
		leads := false
		err := c.EachManager(t.Context(), func(p swarm.Peer) error {
			switch p.NodeID {
			case "a":
				return &NotLeaderError{"b", "192.0.2.2:2377"}
			case "b":
				leads = true
				return removed
			}
			return errors.New("connection refused")
		})
		if !leads || !errors.Is(err, removed) {
			t.Errorf("asked from %d on: %v", turn, err)
		}
	}
}
