package plugin

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/network/netkit"
	"golang.org/x/sync/errgroup"
)

const (
	// Driver is the name of shoal's network and IPAM driver. The engine finds the driver by the file name of
	// its socket.
	Driver = "shoal"
	// DefaultSocket is the socket path at which engines look for the shoal driver.
	DefaultSocket = "/run/docker/plugins/" + Driver + ".sock"
	// DefaultSpec is the path of the plugin spec file that engines read if the driver's socket does not exist.
	DefaultSpec = "/etc/docker/plugins/" + Driver + ".json"
	// OptionNetworkID is the option that contains the network's ID in the cluster. It is passed to both the
	// network driver and the IPAM driver.
	OptionNetworkID = "com.shoal.network.id"
	// OptionInternal marks an internal network. The engine's own internal option is not used, because Docker
	// Engine 25 and later does not forward DNS queries on such networks.
	OptionInternal = "com.shoal.network.internal"
	// OptionMTU is Docker's own option for the MTU of a network.
	OptionMTU = "com.docker.network.driver.mtu"
	// OptionEncrypted is "true" for a network whose traffic between nodes is encrypted, and which therefore
	// needs a smaller MTU.
	OptionEncrypted = "com.shoal.network.encrypted"
)

// Config configures a plugin.
type Config struct {
	Socket   string // DefaultSocket if empty
	Spec     string // DefaultSpec if empty
	StateDir string // created if missing
	Log      *zap.Logger
	// Addresses gets IP addresses from the managers. If it is nil, containers must request a specific address.
	Addresses Addresses
	// Ports opens the ports that standalone containers publish. If it is nil, standalone containers cannot
	// publish ports.
	Ports Ports
	// Closed returns an error if the container with the given IP address must not receive packets yet,
	// because clients that it does not allow could reach it. It is called for each of the container's
	// addresses. If it is nil, all containers may receive packets.
	Closed func(netip.Addr) error
}

// Addresses allocates IP addresses for containers.
type Addresses interface {
	// Request is called when a container is being connected to a network. networkID is the network's ID in
	// the cluster. want is the requested IP address, if any: the assigned address for a task, or the
	// preferred address for a standalone container. If the subnet is unknown, the result is a single-address
	// prefix.
	Request(ctx context.Context, networkID string, want netip.Addr) (netip.Prefix, error)
	// Release is called when a container is removed. It does not block.
	Release(networkID string, addr netip.Addr)
	// Joined is called when a container has joined a network. It does not block.
	Joined(networkID string, addr netip.Addr)
	// OwnsDefaultRoute reports whether the container with the given IP address should have its default route
	// on that address's network. known is false if the answer is unknown or does not matter.
	OwnsDefaultRoute(networkID string, addr netip.Addr) (yes, known bool)
	// IsStandalone reports whether the container with the given IP address is known to be a standalone
	// container rather than a task. The managers publish only the ports of tasks in the routing mesh.
	IsStandalone(networkID string, addr netip.Addr) bool
}

// Ports manages the ports on this node that are published for standalone containers.
type Ports interface {
	// Choose assigns port numbers that are free on this node. If a requested port is in use, the error names
	// its owner.
	Choose(ctx context.Context, want []PortRequest) ([]api.Port, error)
	// Publish forwards the given ports of this node to the container with an IP address. They replace the
	// ports that were published for that address before.
	Publish(ctx context.Context, at netip.Addr, ports []api.Port) error
}

// PortRequest is a port that a container wants to publish. The published port number must be between First
// and Last. If both are 0, any number is acceptable.
type PortRequest struct {
	api.Port
	First, Last uint16
}

// Plugin serves shoal's network driver and IPAM driver to the container engine.
type Plugin struct {
	socket  string
	spec    string
	log     *zap.Logger
	records *records
	addrs   Addresses
	ports   Ports
	choice  sync.Mutex // held from the time that ports are chosen until they are open
	closed  func(netip.Addr) error
	pairs   pairs
	// senders is the nftables table that lists the IPv6 source addresses that containers may use. noSenders
	// is true while the table is not needed and is known not to exist.
	senders   *netkit.Table
	noSenders bool
	// revisits requests a repair of container routes after the engine has had time to finish starting the containers.
	revisits chan struct{}
	state    atomic.Pointer[api.NodeState]
	mu       sync.Mutex // serializes changes to interfaces
	loosened sync.Map   // the IDs of the endpoints for which loosenFilters is done
	ln       net.Listener
}

// New returns a Plugin. It does not read files or open sockets until Listen is called.
func New(cfg Config) *Plugin {
	if cfg.Socket == "" {
		cfg.Socket = DefaultSocket
	}
	if cfg.Spec == "" {
		cfg.Spec = DefaultSpec
	}
	if cfg.Closed == nil {
		cfg.Closed = func(netip.Addr) error { return nil }
	}
	return &Plugin{
		socket:   cfg.Socket,
		spec:     cfg.Spec,
		log:      cfg.Log,
		addrs:    cfg.Addresses,
		ports:    cfg.Ports,
		closed:   cfg.Closed,
		senders:  netkit.NewTable(netkit.IPv6, netkit.SendersTable, cfg.Log),
		revisits: make(chan struct{}, 1),
		records:  newRecords(filepath.Join(cfg.StateDir, "plugin.json"), cfg.Log),
	}
}

// Listen opens the driver's socket. From then on, engines wait for Run to serve their requests instead of
// failing. Listen also writes the plugin spec file for engines that start while the driver is not running;
// see writeSpec.
func (p *Plugin) Listen() error {
	ln, err := listen(p.socket)
	if err != nil {
		return err
	}
	p.ln = ln
	p.republish()
	if err := p.writeSpec(); err != nil {
		p.log.Warn("cannot write the plugin spec file; an engine that starts while shoal is down will wait for it", zap.String("file", p.spec), zap.Error(err))
	}
	return nil
}

func listen(socket string) (*net.UnixListener, error) {
	if err := os.MkdirAll(filepath.Dir(socket), 0o755); err != nil {
		return nil, fmt.Errorf("make plugin directory: %w", err)
	}
	if staysServed(socket) {
		return nil, fmt.Errorf("network driver socket %s is served by another process; is another shoal daemon running?", socket)
	}
	if err := os.Remove(socket); err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, fmt.Errorf("remove stale plugin socket: %w", err)
	}
	ln, err := net.ListenUnix("unix", &net.UnixAddr{Name: socket, Net: "unix"})
	if err != nil {
		return nil, fmt.Errorf("listen for the engine: %w", err)
	}
	return ln, nil
}

// staysServed reports whether a socket accepts connections for a whole second. A stand-in or an exiting daemon does not.
func staysServed(socket string) bool {
	for range time.Second / socketPoll {
		c, err := net.DialTimeout("unix", socket, time.Second)
		if err != nil {
			return false
		}
		_ = c.Close()
		time.Sleep(socketPoll)
	}
	return true
}

// Run serves the engine's requests and repairs the interfaces of known containers, until ctx is canceled.
func (p *Plugin) Run(ctx context.Context) error {
	if p.ln == nil {
		if err := p.Listen(); err != nil {
			return err
		}
	}
	p.records.load()
	srv := &http.Server{Handler: p.handler(), ReadHeaderTimeout: 10 * time.Second}
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		if err := srv.Serve(p.ln); !errors.Is(err, http.ErrServerClosed) {
			return fmt.Errorf("serve the engine: %w", err)
		}
		return nil
	})
	g.Go(func() error {
		<-ctx.Done()
		// Driver calls take only milliseconds, so let the calls in progress finish.
		grace, cancel := context.WithTimeout(context.WithoutCancel(ctx), time.Second)
		defer cancel()
		if err := srv.Shutdown(grace); err != nil {
			return srv.Close()
		}
		return nil
	})
	g.Go(func() error { return p.repairLoop(ctx) })
	g.Go(func() error { return netkit.OnFirewallChange(ctx, p.log, repairInterval, p.repairSenders) })
	return g.Wait()
}
