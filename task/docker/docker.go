// Package docker runs tasks on a Docker engine.
package docker

import (
	"context"
	"fmt"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/versions"
	"github.com/docker/docker/client"
	"go.uber.org/zap"

	"shoal/internal/api"
	"shoal/internal/notify"
	"shoal/task"
	"shoal/task/builder"
)

// dialTimeout bounds how long an engine may take to answer the first request.
const dialTimeout = 10 * time.Second

const defaultFilesDir = "/run/shoal/files"

// Config configures an Executor.
type Config struct {
	// Host is the engine's address, such as unix:///var/run/docker.sock. "" means
	// DOCKER_HOST, or else the platform's default.
	Host string

	// NetworkDriver and IPAMDriver are the engine's drivers for cluster networks and
	// their addresses. "" means "shoal", and the same as NetworkDriver.
	NetworkDriver, IPAMDriver string

	// DNS lists the servers that resolve the cluster's names. Containers on cluster
	// networks ask them first.
	DNS []string

	// FilesDir is the directory in memory for tasks' secrets and configs; "" means
	// defaultFilesDir. Each daemon on a host needs its own.
	FilesDir string

	// StateDir is where it is recorded which images came from other nodes; "" disables that. The images
	// stay when the node leaves its cluster, so the record must, too. It also has the resolv.conf of
	// containers that share networks with other stacks; without it, they get the engine's.
	StateDir string

	// Gate returns the file without which an exclusive task's container must not start; see
	// lease.Host. If nil, such tasks are refused.
	Gate func(taskID string) (path string, done func(), err error)

	// PortOwner returns the name of the process that listens on a port of this host; ""
	// if none does. If nil, processes are not checked.
	PortOwner func(api.Port) (string, error)

	// Published returns the ports of this host that the mesh leads to the standalone container at an
	// address. If nil, there are none.
	Published func(netip.Addr) []api.Port

	// Pulled is called after an image was pulled from a registry by a name, with the images that
	// the engine had before. It may be nil.
	Pulled func(before []api.LocalImage, name string, now api.LocalImage)

	// PlatformDigest asks a registry for the digest of one platform's image in an index, which the engine does not tell.
	// If nil, builds of limited callers cannot use an index for another platform than the node's.
	PlatformDigest func(ctx context.Context, image, platform string, logins []string) (string, error)

	Log *zap.Logger
}

// Executor drives one Docker engine. It implements task.Executor.
type Executor struct {
	// Republished is notified when Published may have changed, as far as Watch runs.
	Republished notify.Chan

	cfg    Config
	log    *zap.Logger
	pulls  *pulls
	probes *probes
	files  *fileStore // secrets and configs
	// resolvers has containers' own resolv.conf.
	resolvers *fileStore
	signals   *signals
	ends      *ends
	received  *received
	// failures are the images that could not be pulled.
	failures *failures
	disk     *diskUsage
	relays   builder.RelayServer // for the downloads of limited builds

	mu     sync.Mutex
	client *client.Client // nil until the first connection to the engine
	api    string         // the engine's own API version, which may be newer than the client's
	// origins speaks identityAPI; nil if the engine does not.
	origins *client.Client

	// addressPools are from the engine's last description.
	addressPools atomic.Pointer[[]api.Range]
	// hostFiles is how the engine treats host files; nil until the engine has described itself.
	hostFiles atomic.Pointer[fileHost]

	// networks serializes changes to networks: finding one and creating it are two
	// calls.
	networks sync.Mutex
	// choosing is held from choosing a task's ports until its container is created.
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
	if cfg.Log == nil {
		cfg.Log = zap.NewNop()
	}
	return &Executor{
		Republished: notify.NewChan(), cfg: cfg, log: cfg.Log.Named("docker"), pulls: newPulls(), probes: newProbes(), signals: newSignals(), ends: newEnds(), failures: newFailures(), disk: newDiskUsage(),
		files: newFileStore(cfg.FilesDir, onTmpfs), resolvers: newFileStore(resolversDir(cfg.StateDir), onDisk), received: newReceived(cfg.StateDir),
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

// connect connects to the engine and negotiates the API version. That is repeated after
// every outage, because the engine may have been replaced.
func (e *Executor) connect(ctx context.Context) (*client.Client, error) {
	c, err := client.NewClientWithOpts(client.WithTLSClientConfigFromEnv(), client.WithHost(e.cfg.Host))
	if err != nil {
		return nil, fmt.Errorf("engine address %q: %w", e.cfg.Host, err)
	}
	ctx, cancel := context.WithTimeout(ctx, dialTimeout)
	defer cancel()
	ping, err := c.Ping(ctx)
	if err != nil {
		_ = c.Close()
		return nil, &engineError{kind: errdefs.ErrUnavailable, text: oneLine(err.Error())}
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
		_ = e.origins.Close() // idle connections only, as below
	}
	e.api, e.origins = ping.APIVersion, origins
	e.hostFiles.Store(nil)
	if e.client != nil && e.client.ClientVersion() == c.ClientVersion() {
		_ = c.Close()
		return e.client, nil
	}
	if e.client != nil {
		_ = e.client.Close() // idle connections only: calls under way continue
	}
	e.client = c
	return c, nil
}

// speaks reports whether the engine supports an API version.
func (e *Executor) speaks(version string) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	return !versions.LessThan(e.api, version)
}

// Close disconnects from the engine. No call may be under way.
func (e *Executor) Close() error {
	e.probes.close()
	e.disk.close()
	e.relays.Close()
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
