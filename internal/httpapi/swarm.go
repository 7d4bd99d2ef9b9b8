package httpapi

import (
	"context"
	"net/http"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/service/control/feature"
	"github.com/shoal-cluster/shoal/service/nodes/clusterapi"
)

func (s *server) swarmInit(w http.ResponseWriter, r *request) error {
	var req api.InitRequest
	if err := readJSON(w, r.Request, &req); err != nil {
		return err
	}
	if err := checkListenAddr(req.ListenAddr); err != nil {
		return err
	}
	if req.Spec.Name != "" && req.Spec.Name != "default" {
		return invalid(`swarm spec must be named "default"`)
	}
	if s.inSwarm() && !req.ForceNewCluster {
		return unavailable(msgSwarmExists)
	}
	id, err := s.node.Init(r.Context(), req)
	if err != nil {
		return err
	}
	s.note(r.Context(), "init", "swarm", "")
	return writeJSON(w, http.StatusOK, id)
}

func (s *server) swarmJoin(w http.ResponseWriter, r *request) error {
	var req swarm.JoinRequest
	if err := readJSON(w, r.Request, &req); err != nil {
		return err
	}
	// Report first that this node is already in a swarm, because this error takes precedence over any other
	// problem with the join request.
	if s.inSwarm() {
		return unavailable(msgSwarmExists)
	}
	if err := checkListenAddr(req.ListenAddr); err != nil {
		return err
	}
	if len(req.RemoteAddrs) == 0 {
		return invalid("at least 1 RemoteAddr is required to join")
	}
	return s.node.Join(r.Context(), req)
}

// swarmReconnect tells this node the new address of its managers.
func (s *server) swarmReconnect(r *request, in feature.Body[endpoint.ReconnectRequest]) (endpoint.None, error) {
	if !s.inSwarm() {
		return endpoint.None{}, unavailable(msgNoSwarm)
	}
	if s.node.Status().State == swarm.LocalNodeStateLocked {
		return endpoint.None{}, unavailable(msgLocked)
	}
	if err := s.node.Reconnect(r.Context(), in.Body.Addr); err != nil {
		return endpoint.None{}, err
	}
	s.note(r.Context(), "reconnect", "node", s.node.Status().NodeID)
	return endpoint.None{}, nil
}

func checkListenAddr(addr string) error {
	if addr == "" {
		return invalid("invalid ListenAddr %q: invalid empty address", addr)
	}
	return nil
}

func (s *server) inSwarm() bool {
	state := s.node.Status().State
	return state != swarm.LocalNodeStateInactive && state != ""
}

func (s *server) swarmLeave(_ http.ResponseWriter, r *request) error {
	force, err := r.flag("force")
	if err != nil {
		return err
	}
	if !s.inSwarm() {
		return unavailable(msgNoSwarm)
	}
	if st := s.node.Status(); st.State == swarm.LocalNodeStateLocked && !force {
		return unavailable(msgLocked + " To leave it without the key, use `--force`: if this is the last manager, the swarm's state is lost.")
	}
	if !force {
		s.awaitDemotion(r)
	}
	return s.node.Leave(r.Context(), force)
}

// awaitDemotion waits until a demoted manager has become a worker, so that a user can demote a node and make
// it leave immediately afterwards. It asks the leader for the node's role, because this node may not know
// about its demotion yet.
func (s *server) awaitDemotion(r *request) {
	st := s.node.Status()
	if !st.ControlAvailable {
		return
	}
	if self, err := s.askForNode(r, st.NodeID); err != nil || self.Spec.Role != swarm.NodeRoleWorker {
		// Do not wait if the node's role cannot be determined or the node was not demoted. The operation that
		// leaves the cluster (Leave) reports any problem later.
		return
	}
	ctx, cancel := context.WithTimeout(r.Context(), demotionTime)
	defer cancel()
	notify.Until(ctx, leaderPollInterval, func() bool {
		st := s.node.Status()
		return !st.ControlAvailable && st.State != swarm.LocalNodeStatePending
	})
}

// demotionTime limits how long a leave request waits for a demoted manager to become a worker.
const demotionTime = 10 * time.Second

func (s *server) swarmUnlock(w http.ResponseWriter, r *request) error {
	var req swarm.UnlockRequest
	if err := readJSON(w, r.Request, &req); err != nil {
		return err
	}
	st := s.node.Status()
	if st.State == swarm.LocalNodeStateActive && st.ControlAvailable {
		return errdefs.ErrConflict.WithMessage("swarm is not locked")
	}
	if st.State != swarm.LocalNodeStateLocked {
		return notManager(st)
	}
	if err := s.node.Unlock(r.Context(), req); err != nil {
		return err
	}
	s.awaitStart(r.Context())
	return nil
}

func (s *server) swarmInspect(w http.ResponseWriter, r *request) error {
	cl, err := clusterapi.Swarm(r.control)
	return respond(w, api.Swarm{Swarm: cl, WireGuard: clusterapi.UnderlayInfo(r.control), ManagersIPv6: clusterapi.ManagersIPv6(r.control)}, err)
}

func (s *server) swarmUpdate(w http.ResponseWriter, r *request) error {
	var spec swarm.Spec
	if err := readJSON(w, r.Request, &spec); err != nil {
		return err
	}
	version, err := r.objectVersion("swarm")
	if err != nil {
		return err
	}
	var flags swarm.UpdateFlags
	for name, into := range map[string]*bool{
		"rotateWorkerToken":      &flags.RotateWorkerToken,
		"rotateManagerToken":     &flags.RotateManagerToken,
		"rotateManagerUnlockKey": &flags.RotateManagerUnlockKey,
	} {
		if *into, err = r.strictFlag(name); err != nil {
			return err
		}
	}
	stored, err := clusterapi.Swarm(r.control)
	if err != nil {
		return err
	}
	keepNewer(r.version, clusterFields, &spec, stored.Spec)
	return clusterapi.Update(r.Context(), r.control, version, spec, flags)
}
