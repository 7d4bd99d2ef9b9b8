package httpapi

import (
	"context"
	"errors"
	"net/http"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/access"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/lib/parse"
	"github.com/shoal-cluster/shoal/cluster/rpc/routes"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/control/feature"
)

// route is one API endpoint.
type route = routes.Route[endpoint.Rights, placement, handler]

// routeTable is a list of routes, of which the first match is used.
type routeTable = routes.Table[endpoint.Rights, placement, handler]

type handler func(w http.ResponseWriter, r *request) error

// request is an HTTP request together with the information that dispatch has determined about it.
type request struct {
	*http.Request
	version  version
	explicit bool // true if the URL path contained an API version
	vars     map[string]string
	response *recorder // shows whether the response has begun
	// control gives access to the cluster state. It is set for endpoints that need a manager, if this node is
	// the leader or serves the request itself.
	control *control.Control
	isStale bool             // true if this manager answers from its own copy of the state, because it has no quorum
	own     *control.Control // carries the permissions of a restricted caller on this node; nil for an unrestricted caller
	checks  *checks          // the access checks that are repeated while the response to a restricted caller is streamed
	// subject names the service that the request creates, for the audit log. It is nil for other requests.
	subject *swarm.Annotations
	// edit modifies the body of a successful response from the Docker engine.
	edit func(ctx context.Context, answer []byte) []byte
}

// dispatch finds the endpoint for a request and checks its access rule. Like the Docker engine, it matches
// the decoded path, so /swarm%2Finit is the same as /swarm/init.
func (s *server) dispatch(w http.ResponseWriter, hr *http.Request) (err error) {
	r := &request{Request: hr, response: &recorder{ResponseWriter: w}}
	defer func() { s.noteRefusal(r, err) }()
	if refusal := callerOf(hr.Context()).refusal; refusal != nil {
		return refusal
	}
	var path string
	r.version, path, r.explicit = splitVersion(hr.URL.Path)
	route, vars := s.routes.Find(hr.Method, path)
	if route == nil {
		return pageNotFound(w, r)
	}
	if route.Where.runsOn == endpoint.LeaderDuplex {
		if err := duplex(w); err != nil {
			return err
		}
	}
	acceptsStale, err := r.acceptsStale(route.Where)
	if err != nil {
		return err
	}
	// This comes first, because a restarted manager knows its tokens only when it has a leader or has lost the quorum.
	r.isStale = acceptsStale && s.hasLostQuorum(r.Context())
	if route.Who.Rule != endpoint.Public {
		if err := s.authenticate(r); err != nil {
			return err
		}
	}
	if err := s.checkClientVersion(route, r); err != nil {
		return err
	}
	if err := s.admit(route, r); err != nil {
		return err
	}
	held := &restrictedWriter{w: r.response}
	if callerOf(r.Context()).limited() {
		defer s.whileAllowed(r, route)()
		held.ctx = r.Context()
		held.mask = r.masked
	}
	r.vars = vars
	err = s.serve(held, r, route)
	if acceptsStale && !r.isStale && reads(r.Method) && notApplied(err) {
		// The leader was lost during the request.
		r.isStale = s.hasLostQuorum(r.Context())
		if r.isStale {
			err = s.serveStale(held, r, route)
		}
	}
	if lost := (*accessLost)(nil); err != nil && errors.As(context.Cause(r.Context()), &lost) {
		return lost.why // Report the loss of access instead of a generic "request canceled" error.
	}
	return err
}

// serve handles an authorized request locally or forwards it to the leader, depending on the endpoint.
func (s *server) serve(w http.ResponseWriter, r *request, route *route) error {
	if r.isStale {
		return s.serveStale(w, r, route)
	}
	switch route.Where.runsOn {
	case endpoint.Leader, endpoint.LeaderOrLocal:
		return s.forwardToLeader(w, r, route)
	case endpoint.AnyManager:
		return s.serveLocally(w, r, route)
	case endpoint.LeaderDuplex:
		return s.forwardStream(w, r, route)
	}
	return route.Handler(w, r)
}

// admits returns an error if an endpoint may not be used over the caller's type of connection, regardless of
// the caller's permissions.
func admits(r *route, c caller) error {
	switch {
	case r.Who.Rule == endpoint.Public:
		return nil
	case r.Who.Rule == endpoint.Connected && (c.way != overNetwork || c.Means != ""):
		return nil
	case c.way == fromManager && r.Pattern == unknownEndpoints:
		return errForwardedUnknown
	case c.way == 0, c.way == fromManager && r.Where.runsOn == endpoint.AnyNode:
		return api.WithCode(errdefs.ErrPermissionDenied.WithMessage("this connection is not allowed to use the API"), api.ReasonConnectionNotAllowed)
	case r.Who.Rule == endpoint.LocalAdmin && c.Means != access.Socket && c.Means != "":
		return errdefs.ErrPermissionDenied.WithMessage("this operation works only locally on a manager's machine, not over the network")
	}
	return nil
}

func (s *server) admit(route *route, r *request) error {
	c := callerOf(r.Context())
	if err := admits(route, c); err != nil {
		return err
	}
	if c.limited() && r.own == nil {
		state := s.node.Replica()
		if state == nil {
			return errCannotAuthenticate
		}
		own, err := state.As(c.Caller)
		if err == nil {
			err = feature.Permits(route.Who)(own)
		}
		if err != nil {
			return err
		}
		r.own = own
	}
	if err := r.version.check(); err != nil {
		return err
	}
	if route.Where.runsOn == endpoint.AnyNode || r.isStale {
		return nil
	}
	if ok, err := s.lead(r, c); ok || err != nil {
		return err
	}
	if c.way != fromManager && parse.IsTrue(r.Header.Get(endpoint.AllowStaleHeader)) && s.node.Status().isWithoutQuorum() {
		return errNoLeader // The client shows what it can get, and this part must not delay the rest.
	}
	if c.way != fromManager {
		s.awaitStart(r.Context())
		if ok, err := s.lead(r, c); ok || err != nil {
			return err
		}
	}
	if st := s.node.Status(); st.State != swarm.LocalNodeStateActive || !st.ControlAvailable {
		return notManager(st)
	}
	return nil
}

// lead gives the request access to the cluster state with the caller's permissions (r.control) if this node
// is the leader. It reports whether it did so.
func (s *server) lead(r *request, c caller) (ok bool, err error) {
	r.control = s.node.Control()
	if r.control == nil {
		return false, nil
	}
	r.control, err = r.control.As(c.Caller)
	return err == nil, err
}

// awaitStart waits while this node is starting, because Docker's daemon does not respond before it has
// started either. The wait has a timeout, because a manager that has permanently lost the other managers
// stays pending forever.
func (s *server) awaitStart(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, s.leaderWait)
	defer cancel()
	notify.Until(ctx, leaderPollInterval, func() bool { return s.node.Status().State != swarm.LocalNodeStatePending })
}

// These are Docker's exact messages, which clients and users search for. The shoal CLI replaces the docker
// commands in them with its own commands.
const (
	msgNoSwarm     = `This node is not part of a swarm`
	msgSwarmExists = `This node is already part of a swarm. Use "docker swarm leave" to leave this swarm and join another one.`
	msgNotManager  = `This node is not a swarm manager. Use "docker swarm init" or "docker swarm join" to connect this node to swarm and try again.`
	msgWorker      = `This node is not a swarm manager. Worker nodes can't be used to view or modify cluster state. Please run this command on a manager node or promote the current node to a manager.`
	msgNotReady    = `This node is not a swarm manager. Manager is being prepared or has trouble connecting to the cluster.`
	msgLocked      = `Swarm is encrypted and needs to be unlocked before it can be used. Please use "docker swarm unlock" to unlock it.`
)

func notManager(st NodeStatus) error {
	switch {
	case st.State == swarm.LocalNodeStateLocked:
		return unavailable(msgLocked)
	case st.State == swarm.LocalNodeStateInactive || st.State == "":
		return api.WithCode(unavailable(msgNotManager), api.ReasonNotManager)
	case st.State == swarm.LocalNodeStateError && st.Err != "":
		return unavailable("%s", st.Err)
	case st.Quorum != cluster.QuorumPresent:
		// The cause comes first. Docker's text must stay, because clients match it.
		return api.WithCode(unavailable("%s (%s)", msgNoLeader, msgNotReady), api.ReasonNotManager)
	case st.ControlAvailable || st.State == swarm.LocalNodeStatePending:
		return api.WithCode(unavailable(msgNotReady), api.ReasonNotManager)
	}
	return api.WithCode(unavailable(msgWorker), api.ReasonNotManager)
}

// unknownEndpoints is the pattern for the paths of shoal's own API that no endpoint has.
const unknownEndpoints = "/shoal/{rest...}"

// errForwardedUnknown is neither "not found" nor "permission denied", because earlier clients skip a step after those errors.
var errForwardedUnknown = api.WithCode(errdefs.ErrFailedPrecondition.WithMessage(
	"the leader does not know this request, which came through a manager that runs another release: "+
		`upgrade all nodes with "shoal swarm upgrade", and use the client of that release`), api.ReasonConnectionNotAllowed)

var errPageNotFound = api.WithCode(errdefs.ErrNotFound.WithMessage("page not found"), api.ReasonUnknownEndpoint)

func pageNotFound(http.ResponseWriter, *request) error { return errPageNotFound }
