package httpapi

import (
	"context"
	"net/http"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/lib/parse"
)

// A manager answers from its own, possibly old copy of the cluster state if three conditions hold: the endpoint
// allows it, the client has asked for it, and the manager has had no leader for longer than an election takes.

// placement says which nodes answer an endpoint, with and without a quorum, and after a leader change.
type placement struct {
	runsOn      endpoint.Placement
	allowsStale bool
	repeatable  bool
	// oldestClient is endpoint.Spec.OldestClient.
	oldestClient api.ClusterVersion
}

// acceptsStale reports whether both the endpoint and the client accept stale state.
func (r *request) acceptsStale(where placement) (bool, error) {
	value := r.Header.Get(endpoint.AllowStaleHeader)
	switch {
	case callerOf(r.Context()).way == fromManager:
		return false, nil // The other manager wants the leader's answer.
	case where.runsOn == endpoint.LeaderOrLocal:
		return true, nil
	case !where.allowsStale || value == "":
		return false, nil
	}
	accepts, err := parse.Bool(value)
	if err != nil {
		return false, invalid("header %s: %q must be true or false", endpoint.AllowStaleHeader, value)
	}
	return accepts, nil
}

// electionWait limits the wait for the outcome of an election. It is enough for the slowest supported links.
const electionWait = 30 * time.Second

// hasLostQuorum waits for the outcome of an election, and reports whether this manager is left with only its own
// copy of the state.
func (s *server) hasLostQuorum(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, electionWait)
	defer cancel()
	var st NodeStatus
	notify.Until(ctx, leaderPollInterval, func() bool {
		st = s.node.Status()
		return st.Quorum != cluster.QuorumUnknown
	})
	return st.isWithoutQuorum() && s.node.Replica() != nil
}

// isWithoutQuorum is false for a manager that others have replaced, whose error says what to do instead.
func (st NodeStatus) isWithoutQuorum() bool {
	return st.Quorum == cluster.QuorumLost && st.State != swarm.LocalNodeStateError
}

// serveStale answers an authorized request from this manager's own copy of the state, with the caller's permissions.
func (s *server) serveStale(w http.ResponseWriter, r *request, route *route) (err error) {
	replica, c := s.node.Replica(), callerOf(r.Context())
	if replica == nil {
		return errNoLeader
	}
	if r.control, err = replica.As(c.Caller); err != nil {
		return err
	}
	if !reads(r.Method) {
		// The entry for the audit log waits in memory for a leader, so a restart of the daemon would leave no trace.
		s.log.Info("access to a task requested without a quorum", zap.Stringer("caller", c), zap.String("path", r.URL.Path))
	}
	w.Header().Set(endpoint.StaleHeader, "true")
	if err = route.Handler(w, r); notApplied(err) {
		return errNoLeader
	}
	return err
}
