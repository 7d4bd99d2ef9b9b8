// Package docker runs tasks on a Docker engine.
package docker

import (
	"context"
	"net/netip"
	"os"

	"github.com/docker/docker/client"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/task/breaker"
	"github.com/shoal-cluster/shoal/task/mountcheck"
	"github.com/shoal-cluster/shoal/task/projectfiles"
)

const defaultFilesDir = "/run/shoal/files"

// Config configures an Engine.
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

	// MaxOpenFiles is RuntimeLimit.MaxOpenFiles. If it is nil, tasks get no default limit of open files.
	MaxOpenFiles func() int64

	Log *zap.Logger
}

// Engine holds the parts that drive one Docker engine. Each part owns its state, and knows only the parts that it uses.
type Engine struct {
	Conn         *Connection
	Tasks        *Executor
	Images       *Images
	Builds       *Builds
	Networks     *Networks
	Ports        *Ports
	Volumes      *LocalVolumes
	AllVolumes   AllVolumes
	Disk         *DiskMeter
	PlainWriters *PlainWriters
	Files        *TaskFiles
	ProjectFiles *projectfiles.Store
	Logs         *Logs
	Commands     *Commands
	Tools        *Tools
}

// New returns an Engine. It does not connect to the engine yet.
func New(cfg Config) *Engine {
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
	log := cfg.Log.Named("docker")
	conn := &Connection{Breaker: breaker.New(), Exits: notify.NewChan(), host: cfg.Host}
	copies := &copyLocks{conn: conn}
	signals := newSignals()
	e := &Engine{Conn: conn, ProjectFiles: projectfiles.New(projectsDir(cfg.StateDir))}
	projects := &projectMounts{conn: conn, dir: projectsDir(cfg.StateDir), store: e.ProjectFiles, log: log}
	e.Images = &Images{conn: conn, onPulled: cfg.Pulled, log: log, pulls: newPulls(), failures: newFailures(), received: newReceived(cfg.StateDir)}
	e.Builds = &Builds{conn: conn, images: e.Images, platformDigest: cfg.PlatformDigest, log: log}
	e.Networks = &Networks{conn: conn, driver: cfg.NetworkDriver, ipamDriver: cfg.IPAMDriver}
	e.Ports = &Ports{Republished: notify.NewChan(), conn: conn, hostOwner: cfg.PortOwner, meshPorts: cfg.Published}
	e.Volumes = &LocalVolumes{Mounts: mountcheck.New(mountcheck.Read), conn: conn, copies: copies}
	e.Disk = newDiskMeter(conn, e.Volumes)
	e.PlainWriters = &PlainWriters{conn: conn, volumes: e.Volumes, copies: copies, stateDir: cfg.StateDir, log: log}
	probes := newProbes(cfg.ContainerNetwork)
	e.Files = &TaskFiles{
		conn:      conn,
		state:     probes.sockets.nodeState,
		dns:       cfg.DNS,
		secrets:   newFileStore(cfg.FilesDir, onTmpfs),
		resolvers: newFileStore(resolversDir(cfg.StateDir), onDisk),
	}
	e.Logs = &Logs{conn: conn, log: log}
	e.Commands = &Commands{conn: conn, files: e.Files}
	e.AllVolumes = AllVolumes{LocalVolumes: e.Volumes, Commands: e.Commands, projects: projects}
	e.Tools = &Tools{conn: conn, images: e.Images, copies: copies, network: cfg.ContainerNetwork, log: log, leftover: notify.NewChan()}
	e.Tasks = &Executor{
		cfg:       cfg,
		conn:      conn,
		images:    e.Images,
		networks:  e.Networks,
		ports:     e.Ports,
		volumes:   e.Volumes,
		files:     e.Files,
		projects:  projects,
		logs:      e.Logs,
		writers:   e.PlainWriters,
		copies:    copies,
		preStarts: &preStarts{conn: conn, signals: signals, files: e.Files},
		probes:    probes,
		signals:   signals,
		ends:      newContainerExits(),
	}
	return e
}

// Close disconnects from the engine. It must not be called while calls to any part are in progress.
func (e *Engine) Close() error {
	e.Tasks.probes.close()
	e.Disk.close()
	e.Builds.relays.Close()
	return e.Conn.close()
}
