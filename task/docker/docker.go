// Package docker runs tasks on a Docker engine.
package docker

import (
	"context"
	"fmt"
	"net/http"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/system"
	"github.com/docker/docker/api/types/versions"
	"github.com/docker/docker/client"
	"go.uber.org/zap"

	"shoal/cluster/api"
	"shoal/cluster/lib/notify"
	"shoal/task"
	"shoal/task/breaker"
	"shoal/task/builder"
	"shoal/task/mountcheck"
	"shoal/task/projectfiles"
)

// dialTimeout bounds how long an engine may take to answer the first request.
const dialTimeout = 10 * time.Second

const defaultFilesDir = "/run/shoal/files"

// Config configures an Executor.
type Config struct {
	// Host is the engine's address, such as unix:///var/run/docker.sock. "" means
	// DOCKER_HOST, or else the platform's default.
	Host string

	// NetworkDriver and IPAMDriver are the engine's drivers for cluster networks and their IP addresses.
	// NetworkDriver defaults to "shoal", and IPAMDriver defaults to NetworkDriver.
	NetworkDriver, IPAMDriver string

	// DNS lists the DNS servers that resolve names in the cluster. Containers on cluster networks query these
	// servers first.
	DNS []string

	// FilesDir is the in-memory directory for the secrets and configs of tasks. It defaults to
	// defaultFilesDir. Each daemon on a host needs its own directory.
	FilesDir string

	// StateDir is the directory that records which images were received from other nodes. "" disables this
	// record. The record must survive when the node leaves its cluster, because the images stay on the node.
	// The directory also holds the resolv.conf files of containers that share networks with other stacks.
	// Without StateDir, these containers get the engine's resolv.conf. The files of Compose projects are kept there, too.
	StateDir string

	// Gate returns the path of the lease file that must exist for an exclusive task's container to start; see
	// lease.Host. If Gate is nil, exclusive tasks are rejected.
	Gate func(taskID string) (path string, done func(), err error)

	// PortOwner returns the name of the process that listens on a port of this host, or "" if no process
	// listens on it. If PortOwner is nil, host processes are not checked.
	PortOwner func(api.Port) (string, error)

	// Published returns the host ports that the routing mesh forwards to the standalone container with the
	// given IP address. If Published is nil, no such ports are assumed.
	Published func(netip.Addr) []api.Port

	// Pulled is called after an image was pulled from a registry by name. before lists the images that the
	// engine had before the pull. Pulled may be nil.
	Pulled func(before []api.LocalImage, name string, now api.LocalImage)

	// PlatformDigest asks a registry for the digest of one platform's image in a multi-platform index,
	// because the engine does not report that digest. If PlatformDigest is nil, builds by callers with
	// limited permissions can use a multi-platform image only for the node's own platform.
	PlatformDigest func(ctx context.Context, image, platform string, logins []string) (string, error)

	// ContainerNetwork is used to probe the ports of containers. If it is nil, the probes use this machine's
	// kernel. Only a simulated engine needs another value.
	ContainerNetwork ContainerNetwork

	Log *zap.Logger
}

// Executor drives one Docker engine. It implements task.Executor.
type Executor struct {
	// Breaker makes requests fail while the engine hangs. Other clients of the engine share it.
	Breaker *breaker.Breaker
	// Mounts knows the paths on this node whose file system does not respond.
	Mounts *mountcheck.Checker
	// Republished is notified when the result of Config.Published may have changed. Notifications are sent
	// only while Watch is running.
	Republished notify.Chan
	watchEnded  atomic.Pointer[chan struct{}]
	watches     atomic.Uint64 // how many streams of events Watch has opened
	// watchedSince is when the last stream of events was opened.
	watchedSince atomic.Pointer[time.Time]

	cfg    Config
	log    *zap.Logger
	pulls  *pulls
	probes *probes
	files  *fileStore // secrets and configs
	// resolvers stores the resolv.conf files that shoal generates for containers.
	resolvers *fileStore
	projects  *projectfiles.Store
	signals   *signals
	ends      *containerExits
	received  *received
	debug     debugSessions
	copies    copyLocks
	execs     execGate
	preStarts preStarts
	// companions records the plain containers that have run beside tasks.
	companions companions
	// failures records the images that could not be pulled.
	failures *failures
	disk     *diskUsage
	relays   builder.RelayServer // serves the ADD downloads of builds by callers with limited permissions

	mu     sync.Mutex
	client *client.Client // nil until the first connection to the engine
	api    string         // the engine's own API version, which may be newer than the client's
	// origins is an engine client that uses the API version identityAPI. It is nil if the engine does not
	// support that version.
	origins *client.Client

	// addressPools holds the engine's address pools, as last reported by the engine.
	addressPools atomic.Pointer[[]api.Range]
	// lastInfo is the engine's system info. It is nil until it has been read on the current connection.
	lastInfo atomic.Pointer[system.Info]
	// lastDataDir is the data directory that the engine last reported, on any connection.
	lastDataDir atomic.Pointer[string]

	logDefaults logDefaults

	// networks serializes changes to the engine's networks, because looking up a network and creating it are
	// two separate API calls.
	networks sync.Mutex
	// choosing is held from the time that a task's host ports are chosen until the task's container is created.
	choosing sync.Mutex
}

var _ task.Executor = (*Executor)(nil)

// New returns an Executor. It does not connect to the engine yet.
func New(cfg Config) *Executor {
	if cfg.Host == "" {
		cfg.Host = os.Getenv(client.EnvOverrideHost)
	}
	if cfg.Host == "" {
		cfg.Host = client.DefaultDockerHost
	}
	if cfg.NetworkDriver == "" {
		cfg.NetworkDriver = "shoal"
	}
	if cfg.IPAMDriver == "" {
		cfg.IPAMDriver = cfg.NetworkDriver
	}
	if cfg.FilesDir == "" {
		cfg.FilesDir = defaultFilesDir
	}
	if cfg.ContainerNetwork == nil {
		cfg.ContainerNetwork = kernelNetwork{}
	}
	if cfg.Log == nil {
		cfg.Log = zap.NewNop()
	}
	return &Executor{
		Breaker:     breaker.New(),
		Mounts:      mountcheck.New(mountcheck.Read),
		Republished: notify.NewChan(), cfg: cfg, log: cfg.Log.Named("docker"), pulls: newPulls(), probes: newProbes(cfg.ContainerNetwork),
		signals: newSignals(), ends: newContainerExits(), failures: newFailures(), disk: newDiskUsage(),
		files: newFileStore(cfg.FilesDir, onTmpfs), resolvers: newFileStore(resolversDir(cfg.StateDir), onDisk), received: newReceived(cfg.StateDir),
		projects: projectfiles.New(projectsDir(cfg.StateDir)),
		debug:    debugSessions{leftover: notify.NewChan()},
	}
}

// engine returns the connection to the engine.
func (e *Executor) engine(ctx context.Context) (*client.Client, error) {
	e.mu.Lock()
	c := e.client
	e.mu.Unlock()
	if c != nil {
		return c, nil
	}
	return e.connect(ctx)
}

// connect connects to the engine and negotiates the API version. The negotiation is repeated after every
// outage, because the engine may have been replaced with another version.
func (e *Executor) connect(ctx context.Context) (*client.Client, error) {
	c, err := e.newClient("")
	if err != nil {
		return nil, fmt.Errorf("engine address %q: %w", e.cfg.Host, err)
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	ping, err := c.Ping(ctx)
	if err != nil {
		_ = c.Close()
		return nil, &engineError{kind: errdefs.ErrUnavailable, text: causeOf(err)}
	}
	c.NegotiateAPIVersionPing(ping)
	origins, err := e.originClient(ping.APIVersion)
	if err != nil {
		_ = c.Close()
		return nil, err
	}

	e.mu.Lock()
	defer e.mu.Unlock()
	if e.origins != nil {
		_ = e.origins.Close() // closes only idle connections; requests in progress continue
	}
	e.api, e.origins = ping.APIVersion, origins
	e.lastInfo.Store(nil)
	e.logDefaults.known.Store(nil)
	if e.client != nil && e.client.ClientVersion() == c.ClientVersion() {
		_ = c.Close()
		return e.client, nil
	}
	if e.client != nil {
		_ = e.client.Close() // closes only idle connections; requests in progress continue
	}
	e.client = c
	return c, nil
}

// newClient returns a client whose requests pass the breaker. An empty API version can be negotiated later.
func (e *Executor) newClient(version string) (*client.Client, error) {
	// The transport is wrapped last, because the client takes its TLS settings and its dialer from the original.
	var used *http.Client
	share := func(c *client.Client) error {
		used = c.HTTPClient()
		return client.WithHTTPClient(used)(c)
	}
	c, err := client.NewClientWithOpts(client.WithTLSClientConfigFromEnv(), client.WithHost(e.cfg.Host), client.WithVersion(version), share)
	if err != nil {
		return nil, err
	}
	used.Transport = e.Breaker.Wrap(used.Transport)
	return c, nil
}

// supportsAPIVersion reports whether the engine supports an API version.
func (e *Executor) supportsAPIVersion(version string) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return !versions.LessThan(e.api, version)
}

// Close disconnects from the engine. It must not be called while other calls to the Executor are in progress.
func (e *Executor) Close() error {
	e.probes.close()
	e.disk.close()
	e.relays.Close()
	e.Breaker.Close()
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.origins != nil {
		_ = e.origins.Close()
		e.origins = nil
	}
	if e.client == nil {
		return nil
	}
	c := e.client
	e.client = nil
	return c.Close()
}
