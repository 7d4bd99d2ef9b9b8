package images

import (
	"context"
	"time"

	"github.com/containerd/errdefs"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/lib/reconcile"
)

// Registries rate-limit pulls, and many nodes may need the same image at the same time. For an image with a
// digest, the leader therefore selects one node to pull it. The other nodes wait and then download the image
// from the nodes that have it. No node is trusted to say which image a digest refers to. The leader fetches
// the manifests from the registry, which also confirms the credentials, and each node verifies the manifests
// and the image by their hashes.

// turnMin and turnMax are the shortest and longest interval at which a node polls the leader while another
// node pulls the image.
const (
	turnMin = 100 * time.Millisecond
	turnMax = 2 * time.Second
)

// pullShared gets an image that has a digest, either from its registry or from the nodes that have already
// pulled it, as the leader directs.
func (x Executor) pullShared(ctx context.Context, a *api.Assignment, image string, note func(string)) error {
	engine := x.Fetcher.cfg.Engine
	here, err := engine.Image(ctx, image, nil)
	if err != nil {
		return err
	}
	ask := x.Fetcher.cfg.Turn
	if here.ID != "" || ask == nil {
		return x.Executor.Pull(ctx, a, note)
	}
	platform, manifests, err := engine.ImageHost(ctx)
	if err != nil {
		return err
	}
	r := api.ImageTurnRequest{Image: image, Kind: api.ImageKind(platform, manifests)}
	backoff := reconcile.Backoff{Min: turnMin, Max: turnMax}
	for {
		pause := backoff.Next()
		turn, err := ask(ctx, r)
		r.Missed = "" // report a failed download only once, because the same image may become available again
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		// if the leader is unreachable or does not support the request, pull without waiting
		case err != nil, turn == api.ImageTurn{}:
			return x.pullForAll(ctx, a, r, note)
		case turn.ID != "" && !turn.Proof.Proves(image, turn.ID, r.Kind):
			x.Fetcher.log.Warn("the image ID from the leader does not match the digest; pulling the image", zap.String("image", image), zap.String("id", turn.ID))
			return x.Executor.Pull(ctx, a, note)
		case turn.ID != "":
			err := x.Fetcher.Fetch(ctx, Wanted{Name: image, IDs: []string{turn.ID}}, note)
			if err == nil || ctx.Err() != nil || errdefs.IsUnavailable(err) {
				return err
			}
			x.Fetcher.log.Info("cannot get an image from other nodes", zap.String("image", image), zap.Error(err))
			r.Missed = turn.ID
			continue
		}
		note("waiting for node " + turn.Wait + ", which is pulling the image from the registry")
		if !notify.Sleep(ctx, pause) {
			return ctx.Err()
		}
	}
}

// pullForAll pulls an image from its registry on behalf of all nodes, and reports the result to the leader.
func (x Executor) pullForAll(ctx context.Context, a *api.Assignment, r api.ImageTurnRequest, note func(string)) error {
	pulled := x.Executor.Pull(ctx, a, note)
	r.Failed = pulled != nil
	if pulled == nil {
		here, err := x.Fetcher.cfg.Engine.Image(ctx, r.Image, nil)
		r.Pulled = here.ID
		if err != nil || here.ID == "" {
			r.Failed = true
		}
	}
	// If this report is lost, the leader can tell from the task's state that this node is no longer pulling.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), reportTime)
	defer cancel()
	_, _ = x.Fetcher.cfg.Turn(ctx, r)
	return pulled
}

// reportTime is the timeout for reporting the result of a pull to the leader. The task waits for this report.
const reportTime = time.Second
