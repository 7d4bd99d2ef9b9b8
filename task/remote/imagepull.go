package remote

import (
	"context"
	"io"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/session"
)

// imagePullCall tells a node to pull an image from its registry, although no task on that node needs it yet.
var imagePullCall = session.Output[api.Assignment]{Name: "image-pull"}

func (n *Node) pullImage(ctx context.Context, a api.Assignment, w io.Writer) error {
	return reportDownload(w, func() error { return n.Engine.Tasks.Pull(ctx, &a, func(string) {}) })
}

// PullImage implements volumes.Nodes. An image that is in no registry comes from other nodes.
func (n *Nodes) PullImage(ctx context.Context, nodeID, revisionID string) error {
	v := n.Store.View()
	rev, ok := v.Revisions.Get(revisionID)
	if !ok || rev.Spec.TaskTemplate.ContainerSpec == nil {
		return nil
	}
	svc, ok := v.Services.Get(rev.ServiceID)
	if !ok {
		return nil
	}
	if rev.Images.HasNoRegistry(&rev.Spec) {
		return n.CopyImage(ctx, nodeID, api.ImageCopy{Name: rev.Spec.TaskTemplate.ContainerSpec.Image, IDs: rev.Images.IDs})
	}
	out, err := imagePullCall.Call(ctx, n.Sessions, nodeID, *session.PullAssignment(v, svc, rev, nodeID))
	if err != nil {
		return err
	}
	return awaitDownload(ctx, out)
}
