package daemon

import (
	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/session"
	"github.com/shoal-cluster/shoal/service/control"
)

// replica returns the cluster API operations on the newest state that this manager has.
func (m *manager) replica() *control.Control {
	state := m.OwnState()
	if state == m.store {
		return m.control
	}
	return m.controlOf(state)
}

func (m *manager) hasLostQuorum() bool { return m.raft.Quorum() == cluster.QuorumLost }

// local implements session.ServerConfig.Own.
func (m *manager) local() *session.Local {
	return &session.Local{NodeID: m.Self, Methods: m.ownNode.Methods(), StreamMethods: m.ownNode.StreamMethods()}
}
