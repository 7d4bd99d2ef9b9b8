package volumeapi

import (
	"context"
	"time"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/rpc"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
)

// ResumeCall is the RPC with which a home node announces that it starts a writer of the named volume again after a
// last round. From then on, its volume replicas no longer count as final. The call fails if the volume has failed over.
var ResumeCall = rpc.Call[string, rpc.None]{
	Path: "/shoal/volume/resume", Who: rpc.Nodes, Where: rpc.Leader, Unreadable: "unreadable request to resume writing",
}

func answerResume(ctx context.Context, c *control.Control, nodeID, volume string) (rpc.None, error) {
	return rpc.None{}, c.Update(ctx, func(tx *store.Tx) error {
		n, ok := tx.Nodes.Get(nodeID)
		if !ok {
			return errdefs.ErrPermissionDenied.WithMessage("node " + nodeID + " is not a member of this cluster")
		}
		if vol, exists := tx.Volumes.One(store.ByName, volume); exists && vol.Home != "" && vol.Home != nodeID {
			return errdefs.ErrPermissionDenied.WithMessage("volume " + volume + " has another home node")
		}
		next := api.Clone(n)
		next.ReadySince = time.Now().UTC()
		return tx.Put(next)
	})
}
