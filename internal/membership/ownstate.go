package membership

import (
	"context"
	"sync"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// replayedState is the state of a manager's whole raft log, for the time without a quorum.
type replayedState struct {
	mu    sync.Mutex
	store *store.Store
	index uint64 // the last index of the log when the store was loaded
}

// OwnState returns the newest cluster state that this manager has, which is usually its store. After a restart,
// the store has only the last snapshot until a leader says how much of the log is committed. That snapshot may
// still have tokens that were removed weeks ago. So without a quorum, OwnState returns a read-only store with the
// whole log, or an empty store if the log cannot be read.
func (m *Manager) OwnState() *store.Store {
	if m.Raft.Replayed() || m.Raft.Quorum() != cluster.QuorumLost {
		return m.Store
	}
	m.replayed.mu.Lock()
	defer m.replayed.mu.Unlock()
	index := m.Raft.Stats().LastIndex
	if m.replayed.store == nil || m.replayed.index != index {
		state := store.New()
		if err := m.Raft.Replay(state); err != nil {
			m.cfg.Log.Warn("cannot read the cluster state from the raft log", zap.Error(err))
			state = store.New()
		}
		state.Connect(readOnly{})
		m.replayed.store, m.replayed.index = state, index
	}
	return m.replayed.store
}

// release frees the memory of the state.
func (s *replayedState) release() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.store = nil
}

// readOnly is a store.Proposer that refuses all changes.
type readOnly struct{}

func (readOnly) Apply(context.Context, []byte) error { return &cluster.NotLeaderError{} }
