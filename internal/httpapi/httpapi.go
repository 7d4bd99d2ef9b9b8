// Package httpapi implements the Docker Engine API. It handles requests about the cluster, and forwards all
// other requests to the local Docker Engine.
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

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/access/idtoken"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/backup"
	"github.com/shoal-cluster/shoal/cluster/lib/build"
	"github.com/shoal-cluster/shoal/internal/doctor"
	"github.com/shoal-cluster/shoal/internal/events"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/control/feature"
	"github.com/shoal-cluster/shoal/task/breaker"
)

// Node is this machine's membership in a cluster.
type Node interface {
	// Init creates a cluster and returns the ID of this node in it.
	Init(ctx context.Context, req api.InitRequest) (nodeID string, err error)
	Join(ctx context.Context, req swarm.JoinRequest) error
	// Leave removes this node from its cluster. Without force, it fails if data would be lost.
	Leave(ctx context.Context, force bool) error
	// Unlock starts a manager that waits for its unlock key.
	Unlock(ctx context.Context, req swarm.UnlockRequest) error
	// Restore restores a cluster from a backup, with this machine as its manager. The machine must not be in
	// a cluster. Without force, Restore fails if the cluster in the backup still has a leader.
	Restore(ctx context.Context, at backup.Addresses, force bool, r io.Reader) (backup.Header, error)
	// UnreachableNodes returns the names of the nodes that a restored manager cannot connect to.
	UnreachableNodes(ctx context.Context) []string
	// Reconnect makes this node look for its managers at an address, and returns when it has a session with the leader.
	Reconnect(ctx context.Context, addr string) error
	Status() NodeStatus
	// RegistryAuth returns the cluster's credentials for an image's registry; "" if it
	// has none, or this node does not know them.
	RegistryAuth(image string) string
	// Control returns the object through which the API reads and changes the cluster state. It returns nil
	// unless this node is the leader.
	Control() *control.Control
	// Replica returns a manager's own copy of the cluster state, which may be slightly outdated. It returns
	// nil on other nodes. It is for operations that must keep working during a leader change.
	Replica() *control.Control
	// Forward returns a handler that proxies requests to the leader's API, for use on a manager that is not
	// the leader. It returns nil while no leader is known.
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
	NewRole          bool           // the node is pending only because it is changing its role
	ControlAvailable bool           // this node is a manager
	Quorum           cluster.Quorum // set only on a manager that is not locked
	Err              string
	RemoteManagers   []swarm.Peer
	DataPlane        string    // implementation of published ports: nft or proxy
	APIAddr          string    // host:port of the API on the network; "" if it is closed
	JoinedAt         time.Time // see api.JoinedAtHeader
	StartedAt        time.Time // when the node last began to connect to its cluster, such as after a restart or an unlock
}

// shown returns the node state that users see. As in Docker Swarm, a node is shown as active while it changes
// its role.
func (st NodeStatus) shown() swarm.LocalNodeState {
	if st.State == swarm.LocalNodeStatePending && st.NewRole {
		return swarm.LocalNodeStateActive
	}
	return cmp.Or(st.State, swarm.LocalNodeStateInactive)
}

// Logs reads the logs of tasks and the HTTP access logs of services from any node.
type Logs interface {
	// TaskLogs returns a task's output in Docker Engine's format: multiplexed like stdcopy, or raw if the
	// task has a terminal. With Details, each line has the engine's details and a space after the timestamp.
	// A manager that is not the leader requests the output from the leader, at OutputPath.
	TaskLogs(ctx context.Context, nodeID, taskID string, opts api.LogOptions) (io.ReadCloser, error)
	// StoredLogs queries a node's log store, and returns the answer in the format of package logstream. The error is
	// errdefs.ErrNotImplemented if the node or the leader is too old.
	StoredLogs(ctx context.Context, nodeID string, q api.LogQuery) (io.ReadCloser, error)
	// AccessLog returns the HTTP requests that a node's built-in reverse proxy routed to a service. The
	// format is that of the log of a task without a terminal, and each timestamp is the time when the request
	// ended. AccessLog only works on the leader.
	AccessLog(ctx context.Context, nodeID string, o api.AccessOptions) (io.ReadCloser, error)
}

// Doctor diagnoses this node and its connections to the others.
type Doctor interface {
	Diagnose(ctx context.Context) []doctor.Finding
}

// Config contains the API's dependencies and settings.
type Config struct {
	// Endpoints holds the HTTP API handlers that shoal's feature packages provide.
	Endpoints []feature.Handler

	Node    Node
	Logs    Logs
	Execs   Execs
	Tools   Tools
	Doctor  Doctor
	Events  *events.Hub  // events of the cluster
	Journal Journal      // if nil, the audit log only records changes to the cluster state
	Monitor http.Handler // serves Prometheus metrics
	// Console returns the handler of the web console under /shoal/ui/. The console sends its API requests to
	// api, with the context of the browser request that it is serving. If Console is nil, there is no web
	// console.
	Console    func(api http.Handler) (http.Handler, error)
	DockerHost string // unix:// or tcp:// address of the local engine
	// Breaker makes requests to the engine fail while the engine hangs. It may be nil.
	Breaker *breaker.Breaker
	DNS     []string   // DNS servers for containers on the cluster's networks
	Build   build.Info // shoal's version
	// Published returns the ports on this node that the routing mesh forwards to the container with the given
	// IP address, or nil if there are none.
	Published func(netip.Addr) []api.Port
	// CheckSpace is backups.Machine.CheckSpace.
	CheckSpace func(ctx context.Context, needs map[string]uint64) error
	Log        *zap.Logger
}

// server handles the HTTP API requests. Its only state is cached information about the local Docker Engine
// and about the tasks in recent logs.
type server struct {
	node    Node
	logs    Logs
	execs   Execs
	tools   Tools
	doctor  Doctor
	events  *events.Hub
	journal Journal
	monitor http.Handler
	console http.Handler
	engine  *engine
	build   build.Info
	dns     []string
	log     *zap.Logger
	logins  *idtoken.Verifier
	routes  routeTable
	// registryTime is the timeout for requests to image registries; see distributionTime.
	registryTime time.Duration
	// leaderWait is how long a request waits for a leader. It equals the constant leaderWait, except in tests.
	leaderWait time.Duration

	checkSpace func(ctx context.Context, needs map[string]uint64) error

	loggedTasks loggedTasks
	forwards    auditedForwards
	oldClients  oldClients
}

// New returns the API's handler. It only serves connections that Serve has
// authenticated.
func New(c Config) (http.Handler, error) {
	log := c.Log.Named("httpapi")
	e, err := newEngine(c.DockerHost, c.Breaker, log)
	if err != nil {
		return nil, err
	}
	e.published = c.Published
	s := &server{
		node:         c.Node,
		logs:         c.Logs,
		execs:        c.Execs,
		tools:        c.Tools,
		doctor:       c.Doctor,
		checkSpace:   c.CheckSpace,
		events:       c.Events,
		journal:      c.Journal,
		monitor:      c.Monitor,
		engine:       e,
		build:        c.Build,
		dns:          c.DNS,
		log:          log,
		logins:       idtoken.New(time.Now),
		registryTime: distributionTime,
		leaderWait:   leaderWait,
	}
	if c.Journal != nil {
		e.passed = s.notePassed
	}
	if c.Console != nil {
		if s.console, err = c.Console(s); err != nil {
			return nil, err
		}
	}
	s.routes = s.table(c.Endpoints)
	return s, s.routes.Check()
}

// ServeHTTP sets the headers that all responses have, logs the request, and recovers from panics so that a
// panic does not stop the daemon.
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
			s.log.Warn("request failed after the response had started", zap.String("path", r.URL.Path), zap.Error(err))
			return
		}
		writeError(w, err)
	}
}

// recorder records the HTTP status code of a response. The status is needed for the log, and to tell whether
// the response has already begun.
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
