package cluster

import (
	"net"
	"sync"
	"time"

	"shoal/internal/link"
)

// roundTrips has what the kernel measured on the last raft stream to or from each manager. Gossip
// knows better, but a new manager gets its keys only from a leader.
type roundTrips struct{ of sync.Map }

func (r *roundTrips) record(nodeID string, c net.Conn) {
	if tcp := link.TCP(c); tcp != nil {
		r.of.Store(nodeID, roundTrip(tcp))
	}
}

// complete returns Links that use these round trips where others have none. others may be nil.
func (r *roundTrips) complete(others Links) Links {
	return func(nodeID string) (l link.Link) {
		if others != nil {
			l = others(nodeID)
		}
		if measured, ok := r.of.Load(nodeID); ok && l.RoundTrip == 0 {
			l.RoundTrip = measured.(time.Duration)
		}
		return l
	}
}
