package volumeapi

import (
	"context"
	"time"

	"github.com/containerd/errdefs"

	"shoal/cluster/api"
	"shoal/cluster/rpc"
	"shoal/cluster/store"
	"shoal/service/control"
)

// ResumeCall is the RPC with which a home node announces that it starts writers again after a last round. From then on,
// its volume replicas no longer count as final.
var ResumeCall = rpc.Call[rpc.None, rpc.None]{
	Path: "/shoal/volume/resume", Who: rpc.Nodes, Where: rpc.Leader, Unreadable: "unreadable request to resume writing",
}

func answerResume(ctx context.Context, c *control.Control, nodeID string, _ rpc.None) (rpc.None, error) {
	return rpc.None{}, c.Store.Update(ctx, func(tx *store.Tx) error {
		n, ok := tx.Nodes.Get(nodeID)
		if !ok {
			return errdefs.ErrPermissionDenied.WithMessage("node " + nodeID + " is not a member of this cluster")
		}
		next := api.Clone(n)
		next.ReadySince = time.Now().UTC()
		return tx.Put(next)
	})
}
