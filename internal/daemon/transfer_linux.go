package daemon

import (
	"context"
	"io"
	"net/http"
	"path/filepath"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/rpc"
	"github.com/shoal-cluster/shoal/task/docker"
	"github.com/shoal-cluster/shoal/task/images"
)

// imageSourcesCall is the RPC with which a node asks the leader which nodes have an image.
var imageSourcesCall = rpc.Call[images.Wanted, []api.ImageSource]{
	Path: "/shoal/images", Who: rpc.Nodes, Where: rpc.Leader, Unreadable: "unreadable request for an image",
}

// imageTurnCall is the RPC with which a node asks the leader whether to pull an image from its registry or to
// fetch it from another node.
var imageTurnCall = rpc.Call[api.ImageTurnRequest, api.ImageTurn]{
	Path: "/shoal/image/turn", Who: rpc.Nodes, Where: rpc.Leader, Unreadable: "unreadable request for an image",
}

// imagePermitCall is the RPC that asks the leader whether a node is allowed to receive an image.
var imagePermitCall = rpc.Call[images.Permission, rpc.None]{
	Path: "/shoal/image/permit", Who: rpc.Nodes, Where: rpc.Leader, Unreadable: "unreadable request for an image",
}

// workerDir returns the directory in which the worker stores its state about tasks and images.
func workerDir(dataDir string) string { return filepath.Join(dataDir, "worker") }

// newImageFetcher returns the component that downloads images from other nodes.
func newImageFetcher(engine *docker.Images, stored *images.Store, p *peers, log *zap.Logger) *images.Fetcher {
	addr := func(s api.ImageSource) string { return p.currentAddr(s.NodeID, s.Addr) }
	return images.New(images.Config{
		Engine: engine, Store: stored, Log: log,
		Find: func(ctx context.Context, w images.Wanted) ([]api.ImageSource, error) {
			return imageSourcesCall.Ask(ctx, p.client.ToLeader, w)
		},
		Turn: func(ctx context.Context, r api.ImageTurnRequest) (api.ImageTurn, error) {
			return imageTurnCall.Ask(ctx, p.client.ToLeader, r)
		},
		Describe: func(ctx context.Context, s api.ImageSource, r images.Request) (api.ImageInfo, error) {
			return images.DescribeCall.Ask(ctx, p.client.ToNode(s.NodeID, addr(s)), r)
		},
		Open: func(ctx context.Context, s api.ImageSource, r images.Request) (io.ReadCloser, error) {
			return images.SendCall.Open(ctx, p.client, s.NodeID, addr(s), r)
		},
	})
}

// newImageSource returns the component that serves images to other nodes.
func newImageSource(engine *docker.Images, stored *images.Store, dir string, p *peers, log *zap.Logger) *images.Source {
	return images.NewSource(images.SourceConfig{
		Engine: engine, Store: stored, Dir: dir, Log: log, Caller: rpc.Identify,
		Permit: func(ctx context.Context, want images.Permission) error {
			return imagePermitCall.Tell(ctx, p.client.ToLeader, want)
		},
	})
}

func (m *manager) answerImagePermit(r *http.Request, p images.Permission) (rpc.None, error) {
	return rpc.None{}, m.nodes.PermitImage(r.Context(), p.NodeID, p.ImageID)
}

func (m *manager) answerImageSources(ctx context.Context, nodeID string, w images.Wanted) ([]api.ImageSource, error) {
	return m.nodes.ImageSources(ctx, nodeID, w.Name, w.IDs)
}
