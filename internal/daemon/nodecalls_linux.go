package daemon

import (
	"net/http"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/rpc"
	"github.com/shoal-cluster/shoal/internal/doctor/collect"
	"github.com/shoal-cluster/shoal/internal/httpapi"
	"github.com/shoal-cluster/shoal/internal/membership"
	"github.com/shoal-cluster/shoal/internal/nodenet"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
	"github.com/shoal-cluster/shoal/task/images"
	"github.com/shoal-cluster/shoal/task/stay"
	"github.com/shoal-cluster/shoal/task/volume"
)

// endpoints returns all HTTP endpoints that a manager serves to other nodes. The parameter common lists the
// endpoints that workers also serve.
func (m *manager) endpoints(common []rpc.Endpoint, api, console http.Handler) []rpc.Endpoint {
	own := []rpc.Endpoint{
		rpc.SessionStream.Handle(m.sessions),
		rpc.SessionAnswerStream.Handle(m.sessions),
		rpc.IdentityCall.Handle(m.sessions.AnswerIdentity),
		membership.JoinCall.HandleScreened(m.AnswerJoin, clusterapi.JoinRequest.CheckVersion),
		membership.TokenCall.Handle(m.AnswerToken),
		membership.RenewCall.Handle(m.AnswerRenew),
		membership.ExpiredCall.Handle(m.AnswerExpired),
		membership.LeaveCall.HandleFromNode(m.AnswerLeave),
		membership.MayLeaveCall.HandleFromNode(m.AnswerMayLeave),
		nodenet.RegisterCall.HandleFromNode(m.answerRegister),
		imageSourcesCall.HandleFromNode(m.answerImageSources),
		imageTurnCall.HandleFromNode(m.nodes.ImageTurn),
		imagePermitCall.Handle(m.answerImagePermit),
		membership.ProgressCall.Handle(m.AnswerProgress),
		membership.LockCall.Handle(m.AnswerLock),
	}
	mounts := []rpc.Endpoint{
		rpc.ForwardedAPI.Handle(httpapi.Forwarded(api)),
		consoleMount.Handle(console),
	}
	return slices.Concat(own, m.features().NodeCalls(m.control), common, mounts)
}

// workerEndpoints returns all HTTP endpoints of a worker's port.
func workerEndpoints(
	prober *collect.Prober, epoch membership.FollowedEpoch, managers *rpc.Managers, own *images.Source, data *volume.Agent,
	keeper *stay.Keeper,
) []rpc.Endpoint {
	calls := []rpc.Endpoint{membership.EpochCall.Handle(epoch.AnswerEpoch(managers)), stay.ConfirmCall.Handle(keeper.Confirm)}
	return slices.Concat(prober.Calls(), calls, own.Calls(), data.Calls())
}
