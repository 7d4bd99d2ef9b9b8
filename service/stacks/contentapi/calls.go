package contentapi

import (
	"context"
	"net/http"
	"slices"

	"github.com/containerd/errdefs"
	"github.com/containerd/errdefs/pkg/errhttp"
	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/content"
	"github.com/shoal-cluster/shoal/cluster/rpc"
	"github.com/shoal-cluster/shoal/cluster/store"
)

// The leader sends these calls to the other managers. Those with an index of the Raft log as their request are answered
// only by a manager that has applied the log that far.
var (
	// fetchCall returns when a manager has the blobs on its disk.
	fetchCall = rpc.Call[api.Content, rpc.None]{Path: "/shoal/content/fetch", Who: rpc.OnlyManagers, Where: rpc.AnyNode}
	// lacksCall returns the number of needed blobs that a manager does not have.
	lacksCall = rpc.Call[uint64, int]{Path: "/shoal/content/lacks", Who: rpc.OnlyManagers, Where: rpc.AnyNode}
	// collectCall makes a manager remove the blobs that nothing needs.
	collectCall = rpc.Call[uint64, rpc.None]{Path: "/shoal/content/collect", Who: rpc.OnlyManagers, Where: rpc.AnyNode}
)

func (r *Replica) answerFetch(ctx context.Context, leaderID string, c api.Content) (rpc.None, error) {
	if err := validate(c); err != nil {
		return rpc.None{}, err
	}
	return rpc.None{}, r.fetch(ctx, c, leaderID)
}

func (r *Replica) answerLacks(_ *http.Request, index uint64) (int, error) {
	v, err := r.viewAt(index)
	if err != nil {
		return 0, err
	}
	return r.lacks(referenced(v)...), nil
}

func (r *Replica) answerCollect(req *http.Request, index uint64) (rpc.None, error) {
	v, err := r.viewAt(index)
	if err != nil {
		return rpc.None{}, err
	}
	return rpc.None{}, r.collect(req.Context(), v)
}

func (r *Replica) viewAt(index uint64) (*store.View, error) {
	v := r.cfg.State.View()
	if v.Index < index {
		return nil, errdefs.ErrUnavailable.WithMessage("this manager has not applied the Raft log far enough")
	}
	return v, nil
}

func (r *Replica) answerRead(w http.ResponseWriter, req *http.Request, c api.Content) {
	nodeID, err := rpc.Identify(req)
	if err == nil {
		err = mayRead(r.cfg.State.View(), nodeID, c)
	}
	if err != nil {
		http.Error(w, err.Error(), errhttp.ToHTTP(err))
		return
	}
	if err := r.cfg.Blobs.Send(w, c); err != nil {
		r.log.Info("another node did not receive all project files", zap.String("node", nodeID), zap.Error(err))
		panic(http.ErrAbortHandler) // The truncated response must not look complete.
	}
}

// mayRead returns an error unless a node is a manager, or has tasks whose secrets refer to all the blobs.
func mayRead(v *store.View, nodeID string, c api.Content) error {
	if err := validate(c); err != nil {
		return err
	}
	if n, ok := v.Nodes.Get(nodeID); ok && n.Role == swarm.NodeRoleManager {
		return nil
	}
	allowed := map[api.Blob]bool{}
	for t := range v.Tasks.By(store.ByNode, nodeID) {
		revision, ok := v.Revisions.Get(t.Revision)
		if !ok || api.Terminal(t.Status.State) {
			continue
		}
		secrets, _ := api.FileIDs(revision.Spec.TaskTemplate.ContainerSpec)
		for _, id := range secrets {
			if f, ok := v.Secrets.Get(id); ok && f.Content != nil && f.Content.Stack == c.Stack {
				for _, b := range f.Content.Blobs {
					allowed[b] = true
				}
			}
		}
	}
	if slices.ContainsFunc(c.Blobs, func(b api.Blob) bool { return !allowed[b] }) {
		return errdefs.ErrPermissionDenied.WithMessage("the node has no task that needs these project files")
	}
	return nil
}

func (r *Replica) readEndpoint() rpc.Endpoint { return content.ReadCall.Handle(r.answerRead) }
