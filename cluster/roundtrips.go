package cluster

import (
	"net"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/cluster/link"
)

// roundTrips holds the round-trip time that the kernel measured on the last raft stream to or from each
// manager. Gossip has better measurements, but a new manager cannot use gossip until a leader has sent it the
// gossip keys.
type roundTrips struct{ of sync.Map }

func (r *roundTrips) record(nodeID string, c net.Conn) {
	if tcp := link.TCP(c); tcp != nil {
		r.of.Store(nodeID, roundTrip(tcp))
	}
}

// complete returns a function that describes the network link to a node (Links). The function asks the
// parameter named "others", which may be nil. If that gives no round-trip time for the node, the function
// uses the time that the kernel measured on the last raft connection.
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
