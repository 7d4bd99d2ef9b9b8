package buildapi

import (
	"context"
	"io"
	"slices"
	"sync"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/rules/specs"
)

// resolveBases sets the IDs of the images that a build uses as its bases, and returns the nodes that have all of them.
// The IDs that the client sent are ignored, because the node gets any image that is listed here.
func resolveBases(ctx context.Context, c *control.Control, v *store.View, r *api.BuildRequest) (holders []string, err error) {
	switch {
	case r.AdditionalContexts < 0 || r.AdditionalContexts > api.MaxAdditionalContexts:
		return nil, control.Invalid("%d additional contexts: a build can have at most %d", r.AdditionalContexts, api.MaxAdditionalContexts)
	case len(r.Bases) > api.MaxBuildBases:
		return nil, control.Invalid("%d base images: a build can use at most %d builds of other services", len(r.Bases), api.MaxBuildBases)
	}
	held := map[string]int{} // the number of bases that each node has
	r.Bases = slices.Clone(r.Bases)
	for i, base := range r.Bases {
		if repository, _ := api.SplitImage(base.Name); !api.BuiltFor(repository, r.Stack) {
			return nil, control.Invalid("base image %s was not built for stack %s", base.Name, r.Stack)
		}
		ids, nodeIDs := findImage(ctx, c, v, base.Name)
		if len(nodeIDs) == 0 {
			return nil, errdefs.ErrUnavailable.WithMessage("no available node has base image " + base.Name + ": deploy again to rebuild it")
		}
		r.Bases[i].IDs = ids
		for _, id := range nodeIDs {
			if held[id]++; held[id] == len(r.Bases) {
				holders = append(holders, id)
			}
		}
	}
	return holders, nil
}

// findImage returns the IDs of a built image, and the nodes that have one of them. The IDs come from a revision, or from
// the nodes if the image has just been built.
func findImage(ctx context.Context, c *control.Control, v *store.View, name string) (ids, nodeIDs []string) {
	if c.Images == nil {
		return nil, nil
	}
	for r := range v.Revisions.All() {
		if specs.ImageOf(&r.Spec) == name && len(r.Images.IDs) > 0 {
			ids = r.Images.IDs
			break
		}
	}
	found := c.Images.NodeImages(ctx, name, ids)
	if len(ids) == 0 {
		ids = api.FirstImages(found).IDs
	}
	for _, image := range found {
		if len(image.Held) > 0 || slices.Contains(ids, image.ID) {
			nodeIDs = append(nodeIDs, image.NodeID)
		}
	}
	return ids, nodeIDs
}

// preferHolders returns the nodes that have all base images of a build, because other nodes must download them first.
// It returns all nodes if no ready node has them.
func preferHolders(nodes []*api.Node, holders []string) []*api.Node {
	holding := slices.DeleteFunc(slices.Clone(nodes), func(n *api.Node) bool { return !ready(n) || !slices.Contains(holders, n.ID) })
	if len(holding) == 0 {
		return nodes
	}
	return holding
}

// openBuild starts a build on a node. The node may download the base images until the stream is closed.
func openBuild(ctx context.Context, c *control.Control, nodeID string, bases []api.ImageCopy) (io.ReadWriteCloser, error) {
	conn, err := c.Builders.Build(ctx, nodeID)
	if err != nil || len(bases) == 0 {
		return conn, err
	}
	return permitted{ReadWriteCloser: conn, revoke: sync.OnceFunc(c.Builders.PermitImages(nodeID, bases))}, nil
}

type permitted struct {
	io.ReadWriteCloser
	revoke func()
}

func (p permitted) Close() error {
	p.revoke()
	return p.ReadWriteCloser.Close()
}
