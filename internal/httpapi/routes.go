package httpapi

import (
	"context"
	"errors"
	"net/http"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"shoal/cluster/clusterapi"
	"shoal/internal/access"
	"shoal/internal/alert"
	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/internal/notify"
	"shoal/internal/routes"
	"shoal/lb/routeapi"
	"shoal/network/networkapi"
	"shoal/service/admission"
	"shoal/service/buildapi"
	"shoal/service/fileapi"
	"shoal/service/gitapi"
	"shoal/service/hookapi"
	"shoal/service/releaseapi"
	"shoal/service/serviceapi"
	"shoal/service/volumeapi"
)

// who says what callers must be allowed to do to use an endpoint. The zero value lets nobody in.
// Which objects they may do it with is decided where these are known: see control.Control.
type who struct {
	verb access.Verb
	kind access.Kind
	how  how
}

type how int

const (
	permitted    how = iota + 1 // callers that may do it
	unidentified                // everybody
	visiting                    // everybody, also on the network before they have logged in
	ofAll                       // callers that may do it with all objects of the kind
	ofEverything                // callers that may do everything
	identified                  // everybody who is let in
	onMachine                   // callers on the machine itself that may do everything
	perEngine                   // as the engine's endpoint needs; see engineWho
)

func may(v access.Verb, k access.Kind) who    { return who{v, k, permitted} }
func everybodyKnown() who                     { return who{how: identified} }
func mayAll(v access.Verb, k access.Kind) who { return who{v, k, ofAll} }

func mayEverything() who { return who{how: ofEverything} }

func anybody() who    { return who{how: unidentified} }
func public() who     { return who{how: visiting} }
func localAdmin() who { return who{how: onMachine} }
func asEngine() who   { return who{how: perEngine} }

// where determines on which nodes an endpoint works. The zero value allows none.
type where int

const (
	anyNode where = iota + 1
	managers
	anyManager   // like managers, but the manager that was asked answers long-running requests itself
	managersOwn  // like managers, but without a leader the manager that was asked answers from its own copy
	managersLive // like managers, but the body is a stream that continues during the answer
)

// route is one endpoint.
type route = routes.Route[who, where, handler]

type handler func(w http.ResponseWriter, r *request) error

// request is a request with what dispatch determined about it.
type request struct {
	*http.Request
	version  version
	explicit bool // the path contained the version
	vars     map[string]string
	control  *control.Control // set for endpoints on managers, if this node is the leader or answers itself
	behind   bool             // control is this manager's own copy, because there is no leader
	own      *control.Control // what a limited caller may do on this node; nil for everything
	checks   *checks          // what must hold while the answer to such a caller goes on
	// edit modifies a successful answer of the engine.
	edit func(ctx context.Context, answer []byte) []byte
}

// table returns all endpoints that shoal handles.
func (s *server) table() routes.Table[who, where, handler] {
	on := routes.On[who, where, handler]
	return routes.Table[who, where, handler]{
		on("GET", "/_ping", anybody(), anyNode, s.ping),
		on("HEAD", "/_ping", anybody(), anyNode, s.ping),
		on("GET", "/version", may(access.Read, access.Cluster), anyNode, s.getVersion),
		on("GET", "/info", may(access.Read, access.Cluster), anyNode, s.getInfo),
		on("GET", "/events", may(access.Read, access.Cluster), anyNode, s.getEvents),
		on("GET", "/distribution/{name...}", may(access.Read, access.Cluster), anyNode, s.distribution),

		on("POST", "/swarm/init", may(access.Update, access.Cluster), anyNode, s.swarmInit),
		on("POST", "/swarm/join", may(access.Update, access.Cluster), anyNode, s.swarmJoin),
		on("POST", "/swarm/leave", may(access.Update, access.Cluster), anyNode, s.swarmLeave),
		on("POST", "/swarm/unlock", may(access.Update, access.Cluster), anyNode, s.swarmUnlock),
		on("GET", "/swarm", may(access.Read, access.Cluster), managers, s.swarmInspect),
		on("POST", "/swarm/update", may(access.Update, access.Cluster), managers, s.swarmUpdate),
		on("POST", api.PathWireGuard, may(access.Update, access.Cluster), managers, s.swarmWireGuard),
		on("GET", "/swarm/unlockkey", may(access.Update, access.Cluster), managers, s.swarmUnlockKey),

		on("GET", "/nodes", may(access.Read, access.Nodes), managers, list(clusterapi.Nodes)),
		on("GET", "/nodes/{id}", may(access.Read, access.Nodes), managers, find(clusterapi.Node)),
		on("POST", "/nodes/{id}/update", may(access.Update, access.Nodes), managers, s.nodeUpdate),
		on("DELETE", "/nodes/{id}", may(access.Remove, access.Nodes), managers, s.nodeRemove),

		on("GET", "/services", may(access.Read, access.Services), managers, s.serviceList),
		on("POST", "/services/create", may(access.Create, access.Services), managers, s.serviceCreate),
		on("GET", "/services/{id}", may(access.Read, access.Services), managers, s.serviceInspect),
		on("POST", "/services/{id}/update", may(access.Update, access.Services), managers, s.serviceUpdate),
		on("DELETE", "/services/{id}", may(access.Remove, access.Services), managers, s.serviceRemove),
		on("GET", "/services/{id}/logs", may(access.Read, access.Services), anyManager, s.serviceLogs),

		on("GET", "/tasks", may(access.Read, access.Services), managers, s.taskList),
		on("GET", "/tasks/{id}", may(access.Read, access.Services), managers, s.taskInspect),
		on("GET", "/tasks/{id}/logs", may(access.Read, access.Services), anyManager, s.taskLogs),

		on("GET", "/secrets", may(access.Read, access.Secrets), managers, fileList(fileapi.Secrets)),
		on("POST", "/secrets/create", may(access.Create, access.Secrets), managers, fileCreate(fileapi.CreateSecret)),
		on("GET", "/secrets/{id}", may(access.Read, access.Secrets), managers, find(fileapi.GetSecret)),
		on("POST", "/secrets/{id}/update", may(access.Update, access.Secrets), managers, s.fileUpdate(api.KindSecret)),
		on("DELETE", "/secrets/{id}", may(access.Remove, access.Secrets), managers, s.fileRemove(api.KindSecret)),

		on("GET", "/configs", may(access.Read, access.Configs), managers, fileList(fileapi.Configs)),
		on("POST", "/configs/create", may(access.Create, access.Configs), managers, fileCreate(fileapi.CreateConfig)),
		on("GET", "/configs/{id}", may(access.Read, access.Configs), managers, find(fileapi.GetConfig)),
		on("POST", "/configs/{id}/update", may(access.Update, access.Configs), managers, s.fileUpdate(api.KindConfig)),
		on("DELETE", "/configs/{id}", may(access.Remove, access.Configs), managers, s.fileRemove(api.KindConfig)),

		on("POST", "/shoal/secrets/{id}/replace", may(access.Update, access.Secrets), managers, s.fileReplace(api.KindSecret)),
		on("POST", "/shoal/configs/{id}/replace", may(access.Update, access.Configs), managers, s.fileReplace(api.KindConfig)),
		on("GET", "/shoal/registries", may(access.Read, access.Registries), managers, show(clusterapi.Registries)),
		on("POST", "/shoal/registries", may(access.Update, access.Registries), managers, s.registryLogin),
		on("DELETE", "/shoal/registries/{host}", may(access.Remove, access.Registries), managers, act(clusterapi.RemoveRegistry)),
		on("GET", "/shoal/tokens", may(access.Read, access.Tokens), managers, show(clusterapi.Tokens)),
		on("POST", "/shoal/tokens", may(access.Create, access.Tokens), managers, s.tokenCreate),
		on("POST", "/shoal/tokens/{id}/update", may(access.Update, access.Tokens), managers, s.tokenUpdate),
		on("POST", "/shoal/tokens/{id}/rotate", may(access.Update, access.Tokens), managers, s.tokenRotate),
		on("DELETE", "/shoal/tokens/{id}", may(access.Remove, access.Tokens), managers, act(clusterapi.RemoveToken)),
		on("GET", "/shoal/join-tokens", may(access.Update, access.Cluster), managers, show(clusterapi.JoinTokens)),
		on("POST", "/shoal/join-tokens", may(access.Update, access.Cluster), managers, submit(clusterapi.CreateJoinToken)),
		on("DELETE", "/shoal/join-tokens/{id}", may(access.Update, access.Cluster), managers, act(clusterapi.RevokeJoinToken)),
		on("GET", "/shoal/roles", may(access.Read, access.Tokens), managers, show(clusterapi.Roles)),
		on("POST", "/shoal/roles", may(access.Update, access.Tokens), managers, s.roleSet),
		on("DELETE", "/shoal/roles/{name}", may(access.Remove, access.Tokens), managers, act(clusterapi.RemoveRole)),
		on("GET", "/shoal/login", public(), anyNode, s.loginOffer),
		on("GET", "/shoal/quotas", may(access.Read, access.Quotas), managers, show(serviceapi.Quotas)),
		on("POST", "/shoal/quotas", may(access.Update, access.Quotas), managers, s.quotaSet),
		on("GET", "/shoal/quotas/{stack}", may(access.Read, access.Quotas), managers, find(serviceapi.Quota)),
		on("DELETE", "/shoal/quotas/{stack}", may(access.Remove, access.Quotas), managers, act(serviceapi.RemoveQuota)),
		on("GET", "/shoal/policies", may(access.Read, access.Policies), managers, show(admission.Policies)),
		on("POST", "/shoal/policies", may(access.Update, access.Policies), managers, s.policySet),
		on("POST", "/shoal/policies/test", may(access.Read, access.Policies), managers, s.policyTest),
		on("POST", "/shoal/policies/reports", may(access.Create, access.Policies), managers, s.policyReport),
		on("GET", "/shoal/policies/{name}", may(access.Read, access.Policies), managers, find(admission.Policy)),
		on("DELETE", "/shoal/policies/{name}", may(access.Remove, access.Policies), managers, act(admission.RemovePolicy)),
		on("GET", "/shoal/audit/entries", may(access.Read, access.AuditLog), managers, s.auditLog),
		on("GET", "/shoal/audit/check", may(access.Read, access.AuditLog), managers, show((*control.Control).CheckAuditLog)),
		on("GET", "/shoal/can-i", everybodyKnown(), managers, s.canI),
		on("GET", "/shoal/rights", everybodyKnown(), managers, s.rights),
		on("POST", "/shoal/client-cert", localAdmin(), managers, s.clientCert),
		on("GET", "/shoal/backup", mayEverything(), managersOwn, s.saveBackup),
		on("POST", "/shoal/backup", mayEverything(), managers, s.backupSaved),
		on("POST", "/shoal/restore", localAdmin(), anyNode, s.restoreBackup),
		on("GET", "/metrics", mayAll(access.Read, access.Services), anyNode, s.serveMonitor),
		on("GET", "/shoal/targets", mayAll(access.Read, access.Services), anyNode, s.serveMonitor),
		on("GET", "/shoal/paths", may(access.Read, access.Nodes), managers, s.paths),
		on("GET", "/shoal/usage", may(access.Read, access.Services), managers, s.usage),
		on("GET", "/shoal/overview", may(access.Read, access.Services), managers, s.overview),
		on("GET", "/shoal/usage/history", may(access.Read, access.Services), managers, s.usageHistory),
		on("GET", "/shoal/disk", may(access.Read, access.Services), managers, s.disk),
		on("GET", "/shoal/volumes", may(access.Read, access.Services), managers, s.volumeList),
		on("GET", "/shoal/volumes/{name}", may(access.Read, access.Services), managers, s.volumeInspect),
		on("POST", "/shoal/volumes/move", may(access.Update, access.Nodes), managers, submit(volumeapi.Move)),
		on("POST", "/shoal/volumes/failover", mayEverything(), managers, submit(volumeapi.FailOver)),
		on("POST", "/shoal/volumes/{name}/update", mayEverything(), managers, s.volumeUpdate),
		on("POST", "/shoal/volumes/{name}/cancel", may(access.Update, access.Nodes), managers, act(volumeapi.Cancel)),
		on("POST", "/shoal/volumes/{name}/backup", mayEverything(), managers, submitFor(volumeapi.BackUp)),
		on("POST", "/shoal/volumes/{name}/backups", mayEverything(), managers, submitFor(volumeapi.Backups)),
		on("POST", "/shoal/volumes/{name}/backups/remove", mayEverything(), managers, submitFor(volumeapi.RemoveBackups)),
		on("POST", "/shoal/volumes/{name}/restore", mayEverything(), managers, submitFor(volumeapi.Restore)),
		on("DELETE", "/shoal/volumes/{name}", mayEverything(), managers, s.volumeRemove),
		on("POST", "/shoal/volumes/{name}/confirm", mayEverything(), managers, act(volumeapi.Confirm)),
		on("GET", "/shoal/trash", mayEverything(), managers, s.trashList),
		on("POST", "/shoal/trash/{name}/undelete", mayEverything(), managers, submitFor(volumeapi.Undelete)),
		on("DELETE", "/shoal/trash/{name}", mayEverything(), managers, act(volumeapi.RemoveFromTrash)),
		on("GET", "/shoal/receivers", mayAll(access.Read, access.Services), managers, show(alert.List)),
		on("POST", "/shoal/receivers", mayEverything(), managers, submit(alert.Add)),
		on("POST", "/shoal/receivers/{name}/test", mayEverything(), managers, act(alert.Test)),
		on("DELETE", "/shoal/receivers/{name}", mayEverything(), managers, act(alert.Remove)),
		on("POST", "/shoal/builds/plan", may(access.Read, access.Services), managers, submit(buildapi.Plan)),
		on("POST", "/shoal/builds", may(access.Update, access.Services), managersLive, s.buildImage),
		on("GET", "/shoal/stacks/{name}/releases", may(access.Read, access.Services), managers, find(releaseapi.History)),
		on("POST", "/shoal/stacks/{name}/releases", may(access.Update, access.Services), managers, submitFor(releaseapi.Record)),
		on("DELETE", "/shoal/stacks/{name}/releases", may(access.Remove, access.Services), managers, s.stackForget),
		on("GET", "/shoal/stacks/{name}/rollback", may(access.Read, access.Services), managers, s.stackRollbackPlan),
		on("POST", "/shoal/stacks/{name}/rollback", may(access.Update, access.Services), managers, submitFor(releaseapi.RollBack)),
		on("GET", "/shoal/stack-previews", may(access.Read, access.Services), managers, show(releaseapi.Previews)),
		on("POST", "/shoal/stack-previews", may(access.Create, access.Services), managers, submit(releaseapi.BeginPreview)),
		on("GET", "/shoal/git-stacks", may(access.Read, access.Services), managers, show(gitapi.List)),
		on("POST", "/shoal/git-stacks", may(access.Update, access.Services), managers, submit(gitapi.Follow)),
		on("GET", "/shoal/git-stacks/{stack}", may(access.Read, access.Services), managers, find(gitapi.Inspect)),
		on("DELETE", "/shoal/git-stacks/{stack}", may(access.Remove, access.Services), managers, act(gitapi.Unfollow)),
		on("GET", "/shoal/hooks", may(access.Read, access.Services), managers, show(hookapi.List)),
		on("POST", "/shoal/hooks", may(access.Update, access.Services), managers, submit(hookapi.Create)),
		on("DELETE", "/shoal/hooks/{name}", may(access.Remove, access.Services), managers, act(hookapi.Remove)),
		on("POST", api.HookPath("{id}"), public(), anyNode, s.hookCall),
		on("POST", "/shoal/hooks/{id}/rounds", mayEverything(), managers, s.hookRound),
		on("GET", "/shoal/addresses", may(access.Read, access.Nodes), managers, show(clusterapi.Addresses)),
		on("GET", "/shoal/doctor", mayAll(access.Read, access.Nodes), anyNode, s.diagnose),
		on("GET", "/shoal/explain/{ref}", may(access.Read, access.Services), managers, s.explain),
		on("GET", "/shoal/http/routes", may(access.Read, access.Services), managers, show(routeapi.HTTPRoutes)),
		on("GET", "/shoal/http/ca", may(access.Read, access.Services), managers, s.httpRoot),
		on("GET", "/shoal/rebalance", may(access.Read, access.Services), managers, show(serviceapi.Moving)),
		on("POST", "/shoal/rebalance", may(access.Update, access.Nodes), managers, s.rebalance),
		on("POST", "/shoal/networks/rotate-keys", may(access.Update, access.Cluster), managers, s.rotateKeys),
		on("GET", "/shoal/services/{id}/access", may(access.Read, access.Services), managers, s.serviceAccess),
		on("GET", "/shoal/services/{id}/history", may(access.Read, access.Services), managers, find(serviceapi.History)),
		on("GET", "/shoal/services/{id}/runs", may(access.Read, access.Services), managers, find(serviceapi.Runs)),
		on("POST", "/shoal/services/{id}/run", may(access.Update, access.Services), managers, act(serviceapi.Run)),
		on("GET", "/shoal/services/{id}/run-like", may(access.Read, access.Services), managers, s.runLikeKnown),
		on("POST", "/shoal/services/{id}/run-like", may(access.Create, access.Services), managersLive, s.runLike),
		on("POST", "/shoal/services/{id}/rollback", may(access.Update, access.Services), managers, s.serviceRollback),
		on("POST", "/shoal/services/{id}/promote", may(access.Update, access.Services), managers, s.servicePromote),
		on("GET", "/shoal/tasks/{id}/output", may(access.Read, access.Services), managers, s.taskOutput),
		on("POST", "/shoal/tasks/{id}/exec", may(access.Exec, access.Services), managersLive, s.taskExec),
		on("POST", "/shoal/preview", may(access.Read, access.Services), managers, submit(serviceapi.Preview)),
		on("POST", "/shoal/objects/preview", may(access.Read, access.Services), managers, submit(serviceapi.Refusals)),
		on("GET", "/shoal/stacks/{name}", may(access.Read, access.Services), managers, s.stackIndex),
		on("GET", "/shoal/rebuilt-image", may(access.Read, access.Services), managers, s.rebuiltImage),

		on("", "/shoal/ui/{rest...}", everybodyKnown(), anyNode, s.serveConsole),

		// These must never reach the engine: it would create a swarm of its own.
		on("", "/swarm/{rest...}", may(access.Update, access.Cluster), anyNode, pageNotFound),
		on("", "/nodes/{rest...}", may(access.Read, access.Nodes), anyNode, pageNotFound),
		on("", "/services/{rest...}", may(access.Read, access.Services), anyNode, pageNotFound),
		on("", "/tasks/{rest...}", may(access.Read, access.Services), anyNode, pageNotFound),
		on("", "/secrets/{rest...}", may(access.Read, access.Secrets), anyNode, pageNotFound),
		on("", "/configs/{rest...}", may(access.Read, access.Configs), anyNode, pageNotFound),

		// The cluster's part of lists that also contain objects of the engine.
		on("GET", "/shoal/networks", may(access.Read, access.Networks), managers, list(networkapi.List)),
		on("GET", "/shoal/networks/{id}", may(access.Read, access.Networks), managers, s.clusterNetworkInspect),
		on("POST", "/shoal/networks/create", may(access.Create, access.Networks), managers, s.clusterNetworkCreate),
		on("POST", "/shoal/networks/prune", may(access.Remove, access.Networks), managers, s.clusterNetworkPrune),
		on("POST", "/shoal/networks/{id}/enable-ipv6", may(access.Update, access.Networks), managers, act(networkapi.EnableIPv6)),
		on("DELETE", "/shoal/networks/{id}", may(access.Remove, access.Networks), managers, act(networkapi.Remove)),

		on("", "/shoal/{rest...}", may(access.Read, access.Cluster), anyNode, pageNotFound),

		on("GET", "/networks", may(access.Read, access.Networks), anyNode, s.networkList),
		on("GET", "/networks/{id}", may(access.Read, access.Networks), anyNode, s.networkInspect),
		on("POST", "/networks/create", may(access.Create, access.Networks), anyNode, s.networkCreate),
		on("POST", "/volumes/create", may(access.Create, access.Engine), anyNode, s.volumeCreate),
		on("PUT", "/volumes/{name}", may(access.Create, access.Engine), anyNode, s.refuse("cluster volumes are")),
		on("POST", "/networks/prune", may(access.Update, access.Engine), anyNode, s.networkPrune),
		on("DELETE", "/networks/{id}", may(access.Remove, access.Networks), anyNode, s.networkRemove),
		on("POST", "/networks/{id}/connect", may(access.Update, access.Engine), anyNode, s.networkConnect),
		on("POST", "/networks/{id}/disconnect", may(access.Update, access.Engine), anyNode, s.networkDisconnect),
		on("GET", "/containers/json", may(access.Read, access.Engine), anyNode, s.containerList),
		on("GET", "/containers/{id}/json", may(access.Read, access.Engine), anyNode, s.passWithNetworks),
		on("GET", "/system/df", may(access.Read, access.Engine), anyNode, s.passWithNetworks),
		on("POST", "/containers/create", may(access.Create, access.Engine), anyNode, s.containerCreate),
		on("", "/{rest...}", asEngine(), anyNode, s.passToEngine),
	}
}

// dispatch finds the endpoint and checks its access rule. Like the engine, it uses the
// decoded path: /swarm%2Finit is /swarm/init.
func (s *server) dispatch(w http.ResponseWriter, hr *http.Request) (err error) {
	r := &request{Request: hr}
	defer func() { s.noteRefusal(r.Request, err) }()
	if refusal := callerOf(hr.Context()).refusal; refusal != nil {
		return refusal
	}
	var path string
	r.version, path, r.explicit = splitVersion(hr.URL.Path)
	r.version = forwardedVersion(hr, r.version)
	route, vars := s.routes.Find(hr.Method, path)
	if route == nil {
		return pageNotFound(w, r)
	}
	if route.Where == managersLive {
		if err := duplex(w); err != nil {
			return err
		}
	}
	if route.Who.how != visiting {
		if err := s.authenticate(r); err != nil {
			return err
		}
	}
	if err := s.admit(route, r); err != nil {
		return err
	}
	held := &heldWriter{w: w}
	if callerOf(r.Context()).limited() {
		defer s.whileAllowed(r, route)()
		held.ctx = r.Context()
	}
	r.vars = vars
	err = s.serve(held, r, route)
	if lost := (*accessLost)(nil); err != nil && errors.As(context.Cause(r.Context()), &lost) {
		return lost.why // not that the request was canceled
	}
	return err
}

// serve has the right node answer a request that was let in.
func (s *server) serve(w http.ResponseWriter, r *request, route *route) error {
	switch route.Where {
	case managers:
		return s.forwardToLeader(w, r, route)
	case anyManager:
		return s.serveLocally(w, r, route)
	case managersOwn:
		return s.leaderOrOwn(w, r, route)
	case managersLive:
		return s.forwardStream(w, r, route)
	}
	return route.Handler(w, r)
}

// admits returns an error if nobody who came this way may use an endpoint.
func admits(r *route, c caller) error {
	switch {
	case r.Who.how == visiting:
		return nil
	case r.Who.how == unidentified && (c.way != overNetwork || c.Means != ""):
		return nil
	case c.way == 0, c.way == fromManager && r.Where == anyNode:
		return errdefs.ErrPermissionDenied.WithMessage("this connection is not allowed to use the API")
	case r.Who.how == onMachine && c.Means != access.Socket && c.Means != "":
		return errdefs.ErrPermissionDenied.WithMessage("this works on the machine of a manager alone, not over the network")
	}
	return nil
}

// permits returns an error if a limited caller may not use an endpoint at all.
func (w who) permits(c *control.Control) error {
	switch w.how {
	case permitted:
		return c.MayAnywhere(w.verb, w.kind)
	case ofAll:
		return c.MayEverywhere(w.verb, w.kind)
	case ofEverything:
		return c.MayEverything()
	}
	return nil // perEngine: see engine.pass
}

func (s *server) admit(route *route, r *request) error {
	c := callerOf(r.Context())
	if err := admits(route, c); err != nil {
		return err
	}
	if c.limited() && r.own == nil {
		state := s.node.Replica()
		if state == nil {
			return errNoGuard
		}
		own, err := state.As(c.Caller)
		if err == nil {
			err = route.Who.permits(own)
		}
		if err != nil {
			return err
		}
		r.own = own
	}
	if err := r.version.check(); err != nil {
		return err
	}
	if route.Where == anyNode {
		return nil
	}
	if ok, err := s.lead(r, c); ok || err != nil {
		return err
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

// lead sets the operations of the request if this node is the leader.
func (s *server) lead(r *request, c caller) (ok bool, err error) {
	r.control = s.node.Control()
	if r.control == nil {
		return false, nil
	}
	r.control, err = r.control.As(c.Caller)
	return err == nil, err
}

// awaitStart waits while this node is starting, as Docker's daemon does not answer
// before either. The wait is limited, because a manager that has lost the other
// managers for good remains pending.
func (s *server) awaitStart(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, s.leaderWait)
	defer cancel()
	notify.Until(ctx, leaderLook, func() bool { return s.node.Status().State != swarm.LocalNodeStatePending })
}

// Docker's exact texts, which clients and users look for. shoal's command line replaces
// the commands in them with its own.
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
		return unavailable(msgNotManager)
	case st.State == swarm.LocalNodeStateError && st.Err != "":
		return unavailable("%s", st.Err)
	case st.ControlAvailable || st.State == swarm.LocalNodeStatePending:
		return unavailable(msgNotReady)
	}
	return unavailable(msgWorker)
}

func pageNotFound(http.ResponseWriter, *request) error {
	return errdefs.ErrNotFound.WithMessage("page not found")
}
