package daemon

import (
	"context"
	"path/filepath"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/buildcontext"
	"github.com/shoal-cluster/shoal/service/gitcontext"
	"github.com/shoal-cluster/shoal/service/images/buildapi"
	"github.com/shoal-cluster/shoal/task/builder"
	"github.com/shoal-cluster/shoal/task/usage"
)

// newBuilder returns the component that runs this node's builds and removes their data.
func (a *assembly) newBuilder() *builder.Builder {
	return builder.New(builder.Config{
		Engine:     a.engine.Builds,
		Dir:        filepath.Join(a.cfg.DataDir, "builds"),
		Contexts:   contentDir(a.cfg.DataDir, "builds"),
		Disk:       usage.FileSystemOf,
		EngineDisk: a.disk.measureFullest,
		CopyImage:  a.fetcher.Copy,
		Git:        a.gitForBuilds(),
		KeepImage:  a.local.images.Keep,
		MissingStacks: func(ctx context.Context, stacks []string) ([]string, error) {
			return buildapi.MissingStacksCall.Ask(ctx, a.peers.client.ToLeader, stacks)
		},
		Metered: a.isMetered,
		Memory: func() api.BuildMemory {
			if s := a.state.Load(); s != nil {
				return s.Node.BuildMemory()
			}
			return api.BuildMemory{}
		},
		Log: a.log,
	})
}

func (a *assembly) gitForBuilds() builder.Git {
	return builder.Git{
		Dir: filepath.Join(a.cfg.DataDir, "build-checkouts"),
		Fetch: func(ctx context.Context, request api.GitFetch) (string, error) {
			request.ForBuild = true
			commit, err := repositories{a.platform.RunSelf}.Fetch(ctx, request)
			return commit.Hash, gitcontext.Outcome(commit, err)
		},
		List: buildcontext.ListAll,
	}
}
