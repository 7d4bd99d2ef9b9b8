package httpapi

import (
	"context"
	"net/http"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/service/control/feature"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
)

// keyTime is the timeout for activating a new unlock key after it was sent to the client.
const keyTime = 10 * time.Second

// activateUnlockKey tells the leader that a client has read an unlock key. It is not in package endpoint, because only
// managers need it.
var activateUnlockKey = endpoint.Endpoint[endpoint.None, swarm.UnlockRequest, endpoint.None]{Spec: &endpoint.Spec{
	Method: http.MethodPost,
	Path:   "/swarm/unlockkey",
	Rights: endpoint.May(access.Update, access.Cluster),
	RunsOn: endpoint.Leader,
	Status: http.StatusNoContent,
}}

func handleActivateUnlockKey(r *request, in feature.Body[swarm.UnlockRequest]) (endpoint.None, error) {
	return endpoint.None{}, clusterapi.UnlockKeyShown(r.Context(), r.control, in.Body.UnlockKey)
}

func (s *server) swarmUnlockKey(w http.ResponseWriter, r *request) error {
	keys, err := clusterapi.UnlockKey(r.control)
	if err != nil {
		return err
	}
	if w, err = r.stream(w, routeOnly); err != nil {
		return err
	}
	s.note(r.Context(), "show", "unlock key", "")
	if err := writeJSON(w, http.StatusOK, keys); err != nil {
		return err
	}
	if err := http.NewResponseController(w).Flush(); err != nil {
		return err
	}
	// A new unlock key takes effect once it has been sent to the client, even if the client has disconnected
	// since then.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(r.Context()), keyTime)
	defer cancel()
	if err := clusterapi.UnlockKeyShown(ctx, r.control, keys.UnlockKey); !notApplied(err) {
		return err
	}
	// The next leader must activate exactly this key. The new request may be forwarded, even if the client's already was.
	ctx = withCaller(ctx, caller{way: onSocket, Caller: callerOf(ctx).Caller})
	shown := feature.Body[swarm.UnlockRequest]{Body: swarm.UnlockRequest{UnlockKey: keys.UnlockKey}}
	_, err = askCluster(s, &request{Request: r.WithContext(ctx)}, activateUnlockKey, shown)
	return err
}
