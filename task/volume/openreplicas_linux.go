package volume

import (
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/task/volume/mirror"
)

// replicaExpiry is how long a replica stays open without a round. The replica of an idle volume does not expire.
const replicaExpiry = verifyInterval + streamExpiry

// openReplicas keeps the replicas of continuous replication open, so that a round does not read the whole index. Only the
// holder of a volume's lock uses its replica.
type openReplicas struct {
	mu  sync.Mutex
	all map[string]openReplica // by volume
}

type openReplica struct {
	*mirror.Replica
	dir    string
	expiry *time.Timer
}

// remove forgets the open replica of a volume, and returns it.
func (rs *openReplicas) remove(volume string) (openReplica, bool) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	r, ok := rs.all[volume]
	if ok {
		r.expiry.Stop()
		delete(rs.all, volume)
	}
	return r, ok
}

// open is like mirror.Open, but returns the replica of the last round if nothing else has changed it.
func (rs *openReplicas) open(volume, dir string) (*mirror.Replica, error) {
	if r, ok := rs.remove(volume); ok && r.dir == dir && r.IsCurrent() {
		return r.Replica, nil
	}
	return mirror.Open(dir)
}

// keep saves a replica for the next round.
func (rs *openReplicas) keep(volume, dir string, r *mirror.Replica) {
	rs.mu.Lock()
	defer rs.mu.Unlock()
	expiry := time.AfterFunc(replicaExpiry, func() { rs.remove(volume) })
	rs.all[volume] = openReplica{Replica: r, dir: dir, expiry: expiry}
}
