package membership

import (
	"context"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/lib/notify"
)

const (
	// leadershipTransferTimeout bounds how long a stopping leader tries to transfer leadership.
	leadershipTransferTimeout = 2 * time.Second
	// inFlightRequestGrace is how long the manager waits after a leadership transfer for requests that were in flight.
	// These requests finish as soon as raft has rejected or committed their proposals.
	inFlightRequestGrace = 200 * time.Millisecond
)

// UntilTransferred returns a context that outlives ctx. When ctx is canceled, this manager transfers
// leadership if it is the leader, and only then is the returned context canceled. The manager keeps serving
// until then, so that a planned stop does not fail any request from clients of other managers. The release
// function cancels the context and waits for the transfer.
func (m *Manager) UntilTransferred(ctx context.Context) (longer context.Context, release func()) {
	longer, end := context.WithCancel(context.WithoutCancel(ctx))
	said := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		defer close(said)
		m.transferLeadership(longer)
		end()
	})
	return longer, func() {
		end()
		if !stop() {
			<-said
		}
	}
}

// transferLeadership transfers leadership to another manager, if there is one.
func (m *Manager) transferLeadership(ctx context.Context) {
	if !m.Leading() || m.others() == 0 {
		return
	}
	within, cancel := context.WithTimeout(ctx, leadershipTransferTimeout)
	defer cancel()
	if err := m.cfg.Raft.TransferLeadership(within, ""); err != nil {
		m.cfg.Log.Info("could not transfer leadership before stopping; the other managers will hold an election", zap.Error(err))
		return
	}
	notify.Sleep(ctx, inFlightRequestGrace)
}
