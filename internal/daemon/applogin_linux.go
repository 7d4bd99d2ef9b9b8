package daemon

import (
	"context"
	"net/http"
	"slices"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access/appsession"
	"github.com/shoal-cluster/shoal/cluster/rpc"
	"github.com/shoal-cluster/shoal/internal/applogin"
)

// appSessionCall is the RPC with which a node exchanges a client's code or token for the session of a route with a login.
// The node vouches for nothing.
var appSessionCall = rpc.Call[appsession.Request, appsession.Answer]{
	Path: "/shoal/app-session", Who: rpc.Nodes, Where: rpc.AnyNode, Unreadable: "unreadable request for a session",
}

// appSessionTime is the timeout for one manager's answer.
const appSessionTime = 10 * time.Second

// appSessions takes the reverse proxy's requests for sessions to a manager.
type appSessions struct {
	node      *node // node and authority are set before the first request.
	authority *applogin.Authority
	peers     atomic.Pointer[appSessionPeers] // nil if the node is not in a cluster
}

type appSessionPeers struct {
	client     *rpc.Client
	managers   *rpc.Managers
	anyManager *rpc.AnyManager
}

func (s *appSessions) serve(n *node) {
	s.node = n
	s.authority = applogin.New(n.Replica, func() string { return n.Status().NodeID })
}

func (s *appSessions) endpoint() rpc.Endpoint {
	return appSessionCall.Handle(func(r *http.Request, q appsession.Request) (appsession.Answer, error) {
		return s.authority.Answer(r.Context(), q)
	})
}

// ask implements router.Config.AppSession. Any manager can check a token, but only the manager that has issued a code knows it.
func (s *appSessions) ask(ctx context.Context, q appsession.Request) (appsession.Answer, error) {
	ctx, cancel := context.WithTimeout(ctx, appSessionTime)
	defer cancel()
	hasToken, issuer := !q.Token.IsZero(), applogin.ManagerOf(q.Code.Reveal())
	if s.node.Replica() != nil && (hasToken || issuer == s.node.Status().NodeID) {
		return s.authority.Answer(ctx, q)
	}
	peers := s.peers.Load()
	if peers == nil {
		return appsession.Answer{}, errdefs.ErrUnavailable.WithMessage("this node is not in a cluster")
	}
	if hasToken {
		return appSessionCall.Ask(ctx, rpc.ToHost(peers.anyManager, "manager"), q)
	}
	managers := peers.managers.List()
	i := slices.IndexFunc(managers, func(p swarm.Peer) bool { return p.NodeID == issuer })
	if i < 0 {
		return appsession.Answer{Refusal: "no manager has issued the code"}, nil
	}
	return appSessionCall.Ask(ctx, peers.client.ToNode(issuer, managers[i].Addr), q)
}

// join lets the node ask other managers until ctx is canceled.
func (s *appSessions) join(ctx context.Context, c *rpc.Client, managers *rpc.Managers) error {
	isAnswered := func(r *http.Response) bool { return r.StatusCode == http.StatusOK }
	peers := &appSessionPeers{client: c, managers: managers, anyManager: rpc.NewAnyManager(c, isAnswered)}
	s.peers.Store(peers)
	defer s.peers.CompareAndSwap(peers, nil)
	peers.anyManager.Run(ctx)
	return ctx.Err()
}
