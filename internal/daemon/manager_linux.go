package daemon

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/containerd/errdefs"
	"golang.org/x/sync/errgroup"

	"shoal/cluster/clusterapi"
	"shoal/cluster/gossip"
	"shoal/cluster/membership"
	"shoal/cluster/nodenet"
	"shoal/cluster/rpc"
	"shoal/cluster/session"
	"shoal/cluster/store"
	"shoal/internal/alert"
	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/internal/doctor/collect"
	"shoal/internal/httpapi"
	"shoal/internal/policy/facts"
	"shoal/network/networkapi"
	"shoal/network/plugin"
	"shoal/service/admission"
	"shoal/service/fileapi"
	"shoal/service/hookapi"
	"shoal/service/releaseapi"
	"shoal/service/serviceapi"
	"shoal/task/images"
	"shoal/task/volume"
)

func (m *manager) run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		return m.raft.RunAsLeader(ctx, func(ctx context.Context) error { return m.LeadUnlessReplaced(ctx, m.lead) })
	})
	g.Go(func() error { return m.raft.FollowSpec(ctx, m.store) })
	g.Go(func() error { return m.KeepLocked(ctx) })
	g.Go(func() error { return m.AskWithoutLeader(ctx) })
	g.Go(func() error { return m.publishLeaderEvents(ctx) })
	defer m.forward.Close()
	return g.Wait()
}

// lead runs what only the leader does.
func (m *manager) lead(ctx context.Context) error {
	operation := func(run func(context.Context, *control.Control) error) func(context.Context) error {
		return func(ctx context.Context) error { return run(ctx, m.control) }
	}
	return m.Lead(ctx, m.sessions.Run, m.service.Run, m.scaler.Run, m.volumes.Run, m.nodes.FollowUsage, m.hosts.Run, m.certs.Run, m.control.RecordRefused, m.keeper.Run, m.sender.Run,
		operation(clusterapi.RotateRoot), operation(clusterapi.MoveNodes), operation(fileapi.CollectFiles), operation(admission.CollectVerdicts), operation(serviceapi.FollowCanaries), operation(networkapi.RestoreIPv6), operation(releaseapi.Run),
		clusterapi.NodeRemover{Control: m.control, Partitioned: m.sessions.Partitioned}.Run,
		func(ctx context.Context) error { return gossip.RotateKeys(ctx, m.store) },
		func(ctx context.Context) error { return serviceapi.FollowImages(ctx, m.control, facts.New()) },
		m.commits.Run, hookapi.Leader{Control: m.control, Registries: facts.New(), Pause: hookapi.Pause}.Run,
		alert.Watcher{Control: m.control, Disks: m.nodes.FileSystems}.Run, m.addresses)
}

// publishLeaderEvents reports each change of leaders. The first known leader is no
// change.
func (m *manager) publishLeaderEvents(ctx context.Context) error {
	for was := ""; ; {
		is, err := m.raft.NextLeader(ctx, was)
		if err != nil {
			return err
		}
		if was != "" {
			nodes := m.store.View().Nodes
			before, _ := nodes.Get(was)
			now, _ := nodes.Get(is)
			m.events.Leads(time.Now(), before, now)
		}
		was = is
	}
}

// hasSession reports whether this manager leads and has a session with a node.
func (m *manager) hasSession(nodeID string) bool {
	return m.Leading() && slices.Contains(m.sessions.Connected(), nodeID)
}

// isReplaced reports whether this node is a manager that others have replaced.
func (m *manager) isReplaced() bool { return m != nil && m.Replaced() != nil }

// ownCluster returns what a manager needs to sign its own certificate; nil on a worker.
func (m *manager) ownCluster() func() (*api.Cluster, error) {
	if m == nil {
		return nil
	}
	return func() (*api.Cluster, error) {
		if cl := m.store.View().Cluster(); cl != nil {
			return cl, nil
		}
		return nil, errdefs.ErrUnavailable.WithMessage("sign this manager's own certificate: the cluster's state is not known yet")
	}
}

// clusterOnDisk returns the cluster object from this manager's disk, nil if there is
// none.
func (m *manager) clusterOnDisk() (*api.Cluster, error) {
	state := store.New()
	if err := m.raft.LoadFromDisk(state); err != nil {
		if errdefs.IsNotFound(err) {
			return nil, nil // it had only started to join
		}
		return nil, err
	}
	return state.View().Cluster(), nil
}

// answerer answers one request of another node.
type answerer func(r *http.Request) (any, error)

// endpoints returns all HTTP endpoints of a manager's port.
func (m *manager) endpoints(probe, epoch answerer, own *images.Source, data *volume.Agent, api, console http.Handler) []rpc.Endpoint {
	api = http.StripPrefix(rpc.PathAPI, httpapi.Forwarded(api))
	post, get := http.MethodPost, http.MethodGet
	return []rpc.Endpoint{
		rpc.On(post, session.PathSession, rpc.Nodes, rpc.Leader, m.sessions),
		rpc.On(post, session.PathCall+"{id}", rpc.Nodes, rpc.Leader, m.sessions),
		rpc.On(post, membership.PathJoin, rpc.Anyone, rpc.Leader, rpc.Screened(rpc.Answer(m.AnswerJoin), m.ScreenJoin)),
		rpc.On(post, membership.PathToken, rpc.Anyone, rpc.Leader, rpc.Answer(m.AnswerToken)),
		rpc.On(post, membership.PathRenew, rpc.Nodes, rpc.Leader, rpc.Answer(m.AnswerRenew)),
		rpc.On(post, membership.PathExpired, rpc.Anyone, rpc.Leader, rpc.Answer(m.AnswerExpired)),
		rpc.On(post, membership.PathLeave, rpc.Nodes, rpc.Leader, rpc.Answer(m.AnswerLeave)),
		rpc.On(post, nodenet.PathRegister, rpc.Nodes, rpc.AnyNode, rpc.Answer(m.answerRegister)),
		rpc.On(post, plugin.PathAttach, rpc.Nodes, rpc.Leader, rpc.Answer(m.answerAttach)),
		rpc.On(post, plugin.PathDetach, rpc.Nodes, rpc.Leader, rpc.Answer(m.answerDetach)),
		rpc.On(post, plugin.PathName, rpc.Nodes, rpc.Leader, rpc.Answer(m.answerName)),
		rpc.On(post, pathCertificate, rpc.Nodes, rpc.Leader, rpc.Answer(m.answerCertificate)),
		rpc.On(post, pathAudit, rpc.Nodes, rpc.Leader, rpc.Answer(m.answerAudit)),
		rpc.On(post, pathTargets, rpc.Nodes, rpc.Leader, rpc.Answer(m.answerTargets)),
		rpc.On(post, pathNeededImages, rpc.Nodes, rpc.Leader, rpc.Answer(m.answerNeededImages)),
		rpc.On(post, pathImageSources, rpc.Nodes, rpc.Leader, rpc.Answer(m.answerImageSources)),
		rpc.On(post, pathImageTurn, rpc.Nodes, rpc.Leader, rpc.Answer(m.answerImageTurn)),
		rpc.On(post, pathImagePermit, rpc.Nodes, rpc.Leader, rpc.Answer(m.answerImagePermit)),
		rpc.On(post, pathCopyPermit, rpc.Nodes, rpc.Leader, rpc.Answer(m.answerCopyPermit)),
		rpc.On(get, membership.PathProgress, rpc.OnlyManagers, rpc.AnyNode, rpc.Answer(m.AnswerProgress)),
		rpc.On(get, membership.PathLock, rpc.OnlyManagers, rpc.AnyNode, rpc.Answer(m.AnswerLock)),
		rpc.On(post, collect.PathProbe, rpc.Nodes, rpc.AnyNode, rpc.Answer(probe)),
		rpc.On(post, membership.PathEpoch, rpc.Certified, rpc.AnyNode, rpc.Answer(epoch)),
		rpc.On(post, images.PathDescribe, rpc.Nodes, rpc.AnyNode, rpc.Answer(own.Describe)),
		rpc.On(post, images.PathSend, rpc.Nodes, rpc.AnyNode, http.HandlerFunc(own.Send)),
		rpc.On(post, volume.PathCopy, rpc.Nodes, rpc.AnyNode, http.HandlerFunc(data.Receive)),
		rpc.On("", rpc.PathAPI+"/{rest...}", rpc.OnlyManagers, rpc.AnyNode, api),
		rpc.On("", pathConsole+"/{rest...}", rpc.Nodes, rpc.AnyNode, http.StripPrefix(pathConsole, console)),
	}
}

// workerEndpoints returns all HTTP endpoints of a worker's port.
func workerEndpoints(probe, epoch answerer, own *images.Source, data *volume.Agent) []rpc.Endpoint {
	return []rpc.Endpoint{
		rpc.On(http.MethodPost, collect.PathProbe, rpc.Nodes, rpc.AnyNode, rpc.Answer(probe)),
		rpc.On(http.MethodPost, membership.PathEpoch, rpc.Certified, rpc.AnyNode, rpc.Answer(epoch)),
		rpc.On(http.MethodPost, images.PathDescribe, rpc.Nodes, rpc.AnyNode, rpc.Answer(own.Describe)),
		rpc.On(http.MethodPost, images.PathSend, rpc.Nodes, rpc.AnyNode, http.HandlerFunc(own.Send)),
		rpc.On(http.MethodPost, volume.PathCopy, rpc.Nodes, rpc.AnyNode, http.HandlerFunc(data.Receive)),
	}
}
