package cluster

import (
	"context"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// FollowSpec watches the cluster spec and applies its raft settings to the running raft instance, until ctx is done.
func (r *Raft) FollowSpec(ctx context.Context, s *store.Store) error {
	feed := s.Watch(api.KindCluster)
	defer feed.Close()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-r.Ready():
	}
	var now Snapshots
	for {
		if c := s.View().Cluster(); c != nil {
			now = r.followSnapshots(now, snapshotsOf(c.Spec.Raft))
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-feed.Ready():
			feed.Take()
		}
	}
}

// followSnapshots applies the wanted snapshot settings to raft and returns the settings that are in effect afterward.
func (r *Raft) followSnapshots(now, wanted Snapshots) Snapshots {
	if wanted == now {
		return now
	}
	if err := r.SetSnapshots(wanted); err != nil {
		r.log.Warn("cannot change raft's snapshot settings", zap.Error(err))
		return now
	}
	return wanted
}

// maxKept is the upper limit for the number of raft snapshots to keep. It prevents an integer overflow, and
// is more snapshots than any disk can hold.
const maxKept = 1 << 20

// snapshotsOf converts the raft settings of the cluster spec to snapshot settings. KeepOldSnapshots does not
// include the newest snapshot, so one is added.
func snapshotsOf(c swarm.RaftConfig) Snapshots {
	s := Snapshots{Entries: c.SnapshotInterval, Trailing: c.LogEntriesForSlowFollowers, Retain: 1}
	if old := c.KeepOldSnapshots; old != nil {
		s.Retain += int(min(*old, maxKept))
	}
	return s
}
