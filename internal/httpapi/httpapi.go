// Package httpapi implements the Docker Engine API. It answers requests about the
// cluster itself and forwards all others to the local engine.
package httpapi

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"runtime/debug"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"go.uber.org/zap"

	"shoal/internal/api"
	"shoal/internal/backup"
	"shoal/internal/build"
	"shoal/internal/control"
	"shoal/internal/doctor"
	"shoal/internal/events"
	"shoal/internal/idtoken"
	"shoal/internal/routes"
)

// Node is this machine's membership in a cluster.
type Node interface {
	// Init creates a cluster and returns the ID of this node in it.
	Init(ctx context.Context, req api.InitRequest) (nodeID string, err error)
	Join(ctx context.Context, req swarm.JoinRequest) error
	// Leave ends the membership. Without force, it fails if data would be lost.
	Leave(ctx context.Context, force bool) error
	// Unlock starts a manager that waits for its unlock key.
	Unlock(ctx context.Context, req swarm.UnlockRequest) error
	// Restore makes this machine, which must be in no cluster, the manager of the one in a backup.
	// Without force, it fails if that one still has a leader.
	Restore(ctx context.Context, at backup.Addresses, force bool, r io.Reader) (backup.Header, error)
	Status() NodeStatus
	// RegistryAuth returns the cluster's credentials for an image's registry; "" if it
	// has none, or this node does not know them.
	RegistryAuth(image string) string
	// Control returns nil unless this node is the leader.
	Control() *control.Control
	// Replica returns a manager's own copy of the state, which may be slightly
	// outdated, and nil on other nodes. It is for operations that must continue during
	// a change of leader.
	Replica() *control.Control
	// Forward returns the API of the leader, on a manager that does not lead; nil while
	// no leader is known.
	Forward() http.Handler
	// Networks returns the cluster's networks that this node knows locally. A manager
	// knows all of them, but may lag behind.
	Networks() []*api.Network
}

// NodeStatus is the node's local view of its membership.
type NodeStatus struct {
	NodeID           string
	NodeAddr         string
	ClusterID        string
	State            swarm.LocalNodeState
	NewRole          bool // it is pending only because it changes its role
	ControlAvailable bool // this node is a manager
	Err              string
	RemoteManagers   []swarm.Peer
	DataPlane        string // implementation of published ports: nft or proxy
}

// shown returns the state for users: a node that changes its role is active meanwhile, as in Swarm.
func (st NodeStatus) shown() swarm.LocalNodeState {
	if st.State == swarm.LocalNodeStatePending && st.NewRole {
		return swarm.LocalNodeStateActive
	}
	return cmp.Or(st.State, swarm.LocalNodeStateInactive)
}

// Logs reads the output of tasks, and the requests to services, on any node.
type Logs interface {
	// TaskLogs returns a task's output in the engine's format: multiplexed like
	// stdcopy, or raw if the task has a terminal. With Details, each line has the
	// engine's details and a space after the timestamp. On a manager that does not
	// lead, it requests the output from the leader, at OutputPath.
	TaskLogs(ctx context.Context, nodeID, taskID string, opts api.LogOptions) (io.ReadCloser, error)
	// AccessLog returns the HTTP requests that a node's router led to a service, as a task
	// without a terminal would write them, with timestamps: when each request ended. It works
	// on the leader.
	AccessLog(ctx context.Context, nodeID string, o api.AccessOptions) (io.ReadCloser, error)
}

// Doctor diagnoses this node and its connections to the others.
type Doctor interface {
	Diagnose(ctx context.Context) []doctor.Finding
}

// Config contains the API's dependencies and settings.
type Config struct {
	Node    Node
	Logs    Logs
	Execs   Execs
	Doctor  Doctor
	Events  *events.Hub  // events of the cluster
	Journal Journal      // nil: the audit log has only changes of the cluster's state
	Monitor http.Handler // answers Prometheus
	// Console returns the pages for browsers, below /shoal/ui/. It sends requests to api, with the
	// context of the request that it answers. Nil: there are none.
	Console    func(api http.Handler) (http.Handler, error)
	DockerHost string     // unix:// or tcp:// address of the local engine
	APIAddr    string     // host:port of the API on the network; "" if disabled
	DNS        []string   // DNS servers for containers on the cluster's networks
	Build      build.Info // shoal's version
	// Published returns the ports of this node that the mesh leads to the container at an
	// address; nil if there are none.
	Published func(netip.Addr) []api.Port
	Log       *zap.Logger
}

// server handles the requests. Its only state is cached facts about the engine.
type server struct {
	node    Node
	logs    Logs
	execs   Execs
	doctor  Doctor
	events  *events.Hub
	journal Journal
	monitor http.Handler
	console http.Handler
	engine  *engine
	build   build.Info
	apiAddr string
	dns     []string
	log     *zap.Logger
	logins  *idtoken.Verifier
	routes  routes.Table[who, where, handler]
	// registryTime limits requests to registries; see distributionTime.
	registryTime time.Duration
	leaderWait   time.Duration // the constant leaderWait, except in tests
}

// New returns the API's handler. It only serves connections that Serve has
// authenticated.
func New(c Config) (http.Handler, error) {
	log := c.Log.Named("httpapi")
	e, err := newEngine(c.DockerHost, log)
	if err != nil {
		return nil, err
	}
	e.published = c.Published
	s := &server{
		node: c.Node, logs: c.Logs, execs: c.Execs, doctor: c.Doctor, events: c.Events, journal: c.Journal, monitor: c.Monitor, engine: e, build: c.Build, apiAddr: c.APIAddr, dns: c.DNS, log: log,
		logins: idtoken.New(time.Now), registryTime: distributionTime, leaderWait: leaderWait,
	}
	if c.Journal != nil {
		e.passed = s.notePassed
	}
	if c.Console != nil {
		if s.console, err = c.Console(s); err != nil {
			return nil, err
		}
	}
	s.routes = s.table()
	return s, s.routes.Check()
}

// ServeHTTP sets the headers of all answers, logs the request, and recovers from
// panics, so that they do not stop the daemon.
func (s *server) ServeHTTP(rw http.ResponseWriter, r *http.Request) {
	w := &recorder{ResponseWriter: rw}
	start := time.Now()
	defer func() {
		s.log.Debug("request", zap.String("method", r.Method), zap.String("path", r.URL.Path),
			zap.Int("status", w.status), zap.Duration("took", time.Since(start)))
	}()
	defer func() {
		p := recover()
		if p == nil {
			return
		}
		if err, ok := p.(error); ok && errors.Is(err, http.ErrAbortHandler) {
			panic(http.ErrAbortHandler) // makes net/http close the connection
		}
		s.log.Error("panic while serving a request", zap.String("method", r.Method), zap.String("path", r.URL.Path),
			zap.Any("panic", p), zap.ByteString("stack", debug.Stack()))
		if w.status == 0 {
			writeError(w, fmt.Errorf("internal error while serving %s %s: see the daemon's log", r.Method, r.URL.Path))
		}
	}()
	h := w.Header()
	h.Set("Api-Version", maxVersion.String())
	h.Set("Ostype", "linux")
	h.Set("Docker-Experimental", "false")
	h.Set("Server", "Docker/"+s.build.Version+" (linux)")
	if err := s.dispatch(w, r); err != nil {
		if w.status != 0 {
			s.log.Warn("request failed after its answer began", zap.String("path", r.URL.Path), zap.Error(err))
			return
		}
		writeError(w, err)
	}
}

// recorder records the status, for the log and to know whether an answer has begun.
type recorder struct {
	http.ResponseWriter
	status int
}

func (r *recorder) WriteHeader(status int) {
	if r.status == 0 && (status >= 200 || status == http.StatusSwitchingProtocols) {
		r.status = status
	}
	r.ResponseWriter.WriteHeader(status)
}

func (r *recorder) Write(p []byte) (int, error) {
	if r.status == 0 {
		r.status = http.StatusOK
	}
	return r.ResponseWriter.Write(p)
}

// Unwrap gives http.ResponseController access to Flush and Hijack.
func (r *recorder) Unwrap() http.ResponseWriter { return r.ResponseWriter }
