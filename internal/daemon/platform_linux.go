package daemon

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/hostnet"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/doctor/collect"
	"github.com/shoal-cluster/shoal/internal/sockets"
	"github.com/shoal-cluster/shoal/lb"
	"github.com/shoal-cluster/shoal/lb/router"
	"github.com/shoal-cluster/shoal/network/netkit"
	"github.com/shoal-cluster/shoal/network/plugin"
	"github.com/shoal-cluster/shoal/task"
	"github.com/shoal-cluster/shoal/task/docker"
	hostagent "github.com/shoal-cluster/shoal/task/host"
	"github.com/shoal-cluster/shoal/task/lease"
	"github.com/shoal-cluster/shoal/task/remote"
	"github.com/shoal-cluster/shoal/task/volume"
)

// Platform is what a daemon needs from its host, apart from Docker Engine and its data directory. Run uses the
// real host. The simulation (internal/test/simulation) gives each of its daemons a simulated host.
type Platform struct {
	// Network connects this node to other nodes. If it is nil, the operating system's network is used.
	Network hostnet.Network
	// Containers reaches the ports of containers. If it is nil, the operating system's network is used.
	Containers docker.ContainerNetwork
	Hostname   func() string
	Machine    func() api.Machine
	// Booted returns when the host booted, or the zero time if that is unknown.
	Booted func() time.Time
	// HeldPorts lists the ports of a protocol that the host's processes listen on.
	HeldPorts func(protocol string, families ...netkit.Family) ([]uint16, error)
	// OutputIsBlocked, if it is not nil, reports whether a process can write no more output.
	OutputIsBlocked func(pid int) bool
	// MaxOpenFiles, if it is not nil, returns the hard limit of open files that containers inherit.
	MaxOpenFiles func() int64
	// FindWriters returns the containers that can write to the directories, without asking the engine.
	FindWriters func(dirs []string) ([]task.VolumeUser, error)
	// IsShuttingDown reports whether the init system is stopping the host.
	IsShuttingDown func(context.Context) bool
	// HostPath, if it is not nil, returns where the daemon finds the source of a bind mount.
	HostPath func(path string) string
	// PollsFiles makes the daemon look for written project files periodically, instead of using inotify.
	PollsFiles bool
	// RunDir is a directory in memory, which is empty after a reboot.
	RunDir string
	// PluginSocket and PluginSpec are the paths at which Docker Engine looks for the network driver.
	PluginSocket, PluginSpec string
	// Plane, if it is not nil, gets the table of the routing mesh. The daemon then sets up no nftables rules,
	// tunnels or DNS server.
	Plane KernelPlane

	// These functions start helper processes.
	OpenSockets func(paths []string, dataDir string) ([]net.Listener, io.Closer, error)
	NewRouter   func(router.Config) ReverseProxy
	NewLeases   func(dir string) Leases
	RunSelf     SelfRunner
	// NewHost returns the component that upgrades the daemon and reboots the host.
	NewHost func(Config) remote.Host

	// Observer is nil, except in the simulation.
	Observer Observer
}

// KernelPlane takes the place of the kernel's routing mesh and connection tracking.
type KernelPlane interface {
	lb.Plane
	// Flows calls the callback for each tracked connection.
	Flows(do func(netkit.Flow)) error
}

// ReverseProxy is the built-in reverse proxy; see router.Router.
type ReverseProxy interface {
	lb.Plane
	collect.Routes
	portListener
	AwaitCertificates()
	SetCertificates(ctx context.Context, all api.TLSCertificates) error
	Run(ctx context.Context) error
	Stats(ctx context.Context) ([]router.RouteStats, error)
	Traffic(ctx context.Context, q api.RouteQuestion) ([]api.RouteTraffic, error)
}

// Leases stores and enforces the leases of a node's exclusive tasks; see lease.Host.
type Leases interface {
	lease.Machine
	Gate(taskID string) (path string, done func(), err error)
	Clear() error
}

// SelfRunner runs a shoal command, and returns when the command has exited.
type SelfRunner func(ctx context.Context, stdin io.Reader, stdout, stderr io.Writer, args ...string) error

// Observer follows a daemon's API requests and the changes of its cluster state.
type Observer interface {
	// WrapAPI returns the handler that serves the API in place of the given handler.
	WrapAPI(http.Handler) http.Handler
	// WrapProposer is called when a manager is constructed. It returns the proposer that the store will use.
	WrapProposer(*store.Store, store.Proposer) store.Proposer
	// ObserveRaft is called when a manager is constructed.
	ObserveRaft(*cluster.Raft)
	// Changed is a store.Observer.
	Changed(at time.Time, old, now api.Object)
}

// hostPlatform returns the platform of the host that this process runs on.
func hostPlatform(log *zap.Logger) Platform {
	return Platform{
		Hostname:     hostname,
		Machine:      thisMachine,
		Booted:       func() time.Time { return booted(time.Now()) },
		HeldPorts:    netkit.HeldPorts,
		MaxOpenFiles: (&docker.RuntimeLimit{Proc: os.DirFS("/proc")}).MaxOpenFiles,
		RunDir:       "/run/shoal",
		PluginSocket: plugin.DefaultSocket,
		PluginSpec:   plugin.DefaultSpec,
		OpenSockets: func(paths []string, dataDir string) ([]net.Listener, io.Closer, error) {
			open, err := sockets.Open(paths, socketHolder(dataDir), log)
			if err != nil {
				return nil, nil, err
			}
			return open.Listeners, open, nil
		},
		NewRouter: func(cfg router.Config) ReverseProxy { return router.New(cfg) },
		NewLeases: func(dir string) Leases {
			return lease.Host{Dir: dir, Command: []string{os.Args[0], "system", "watchdog"}}
		},
		RunSelf:         runSelf,
		OutputIsBlocked: docker.OutputIsBlocked,
		NewHost:         newHostAgent,
		FindWriters:     volume.FindWriters,
		IsShuttingDown:  hostagent.IsShuttingDown,
	}
}

// runDir returns the path of an in-memory directory, such as the one for the secrets and configs of this
// daemon's tasks. The path depends on the data directory, so that several daemons on one host do not collide.
func (p Platform) runDir(name, dataDir string) string {
	sum := sha256.Sum256([]byte(dataDir))
	return filepath.Join(p.RunDir, name+"-"+hex.EncodeToString(sum[:4]))
}
