package overlay

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/network/netkit"
	"github.com/shoal-cluster/shoal/network/wireguard"
)

// reachPause limits the cost of periodic checks of the tunnels and all routes: the pause before the next
// check is at least reachPause times the duration of the last check, unless an event triggers it. With
// thousands of nodes, a check takes a second.
const reachPause = 50

// Overlay maintains the routes and firewall rules that the cluster's networks need on this host.
type Overlay struct {
	log    *zap.Logger
	tables                                         // the IPv4 tables
	six    ipv6Overlay                             // the IPv6 part of the overlay
	ask    func(context.Context) ([]string, error) // lists the container engine's bridges
	wire   wire
	keys   keys
	// firewalld is true if shoal may configure the host's firewalld.
	firewalld bool

	mu       sync.Mutex // serializes Set, reconciliation and Clear
	want     *State
	done     bool     // the kernel matches want
	named    []string // the bridge names from the engine's last successful listing
	verified bool     // the last comparison of the nftables tables with the kernel had no error
	// confined is State.Confined as the firewall enforces it.
	confined []netip.Addr
	// forwardChecked is nil if the iptables rules must be listed again.
	forwardChecked *forwardCheck
	// underlayRules is nil until OpenUnderlay is called.
	underlayRules []string
	reached       struct { // time and duration of the last check of the tunnels and all routes
		at        time.Time
		took      time.Duration
		postponed bool // a later check was skipped because of reachPause
	}
	// broken holds the error that prevented setting up the encrypted tunnel.
	broken atomic.Pointer[error]
	// problem holds the reason why no cluster network works on this node.
	problem problem

	state       atomic.Pointer[api.NodeState] // the node state from the last call to Set
	keysChanged notify.Chan
	// keysBeforeStep holds the keys to publish while a step of the key rotation runs. It is nil at other times.
	keysBeforeStep atomic.Pointer[api.WireGuard]
}

// Option configures an optional part of an Overlay.
type Option func(*Overlay)

// WithBridges makes the overlay call ask to find the container engine's bridges that have user-chosen names.
func WithBridges(ask func(context.Context) ([]string, error)) Option {
	return func(o *Overlay) { o.ask = ask }
}

// WithEncryption provides the WireGuard device and keys for encrypted networks. Without this option, packets
// of encrypted networks never leave the node.
func WithEncryption(w wire, k keys) Option {
	return func(o *Overlay) { o.wire, o.keys = w, k }
}

// WithFirewalld makes the overlay configure firewalld, if it is running, to accept the traffic of cluster
// networks. It changes the host's firewalld even if the overlay runs in another network namespace.
func WithFirewalld() Option { return func(o *Overlay) { o.firewalld = true } }

// New returns an Overlay. The Overlay does not change the kernel until Set is called.
func New(log *zap.Logger, options ...Option) *Overlay {
	o := &Overlay{
		log:         log,
		tables:      newTables(netkit.IPv4, log),
		six:         ipv6Overlay{tables: newTables(netkit.IPv6, log), senders: netkit.NewTable(netkit.IPv6, netkit.SendersTable, log), host: newHostOnly(log)},
		keysChanged: notify.NewChan(),
	}
	o.problem.changed = notify.NewChan()
	for _, set := range options {
		set(o)
	}
	return o
}

// wire is the WireGuard device that carries the encrypted tunnel's packets.
type wire interface {
	Set(wireguard.Config) (index int, err error)
	Remove() error
}

// keys manages this node's WireGuard keys, which are rotated periodically.
type keys interface {
	// Keys returns the private key that is in use, or the zero key if there is none. It also returns this
	// node's public keys that other nodes may know, starting with the key that is in use.
	Keys() (used wireguard.Key, own []wireguard.Key)
	// Public returns the public WireGuard information that other nodes need.
	Public() api.WireGuard
	// Step performs the next step of a key rotation if it is due.
	Step(f wireguard.Facts) (changed bool, err error)
}

// Set configures the kernel for the networks in a node state. It applies the client restrictions before the
// routes, so that a new client is already allowed by the time it has a return route.
func (o *Overlay) Set(ctx context.Context, state *api.NodeState) error {
	o.state.Store(state)
	s, restricted := Compile(state), CompileRestricted(state)
	o.mu.Lock()
	defer o.mu.Unlock()
	s.Keys = o.own()
	return errors.Join(o.clients.set(restricted), o.six.restrict(restricted.ipv6(state.Networks)), o.set(ctx, s))
}

// Closed returns an error if the task at an IP address restricts its clients or its outbound connections, but this
// node cannot enforce the restriction. Such a task must not start. For an IPv6 address, Closed also ensures that the IPv6 firewall
// exists.
func (o *Overlay) Closed(task netip.Addr) error {
	if err := o.checkConfined(task); err != nil {
		return err
	}
	if !task.Is6() {
		return o.clients.closed(task)
	}
	if o.six.known.Load() { // In this common case, starting containers do not have to wait for the lock.
		return o.six.clients.closed(task)
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	return errors.Join(o.six.dropUntilConfigured(), o.six.clients.closed(task))
}

func (o *Overlay) own() Keys {
	if o.keys == nil {
		return Keys{}
	}
	used, own := o.keys.Keys()
	return Keys{used, own}
}

// DropUntilConfigured blocks container packets from leaving the host if the firewall has not been configured
// since the host started. Until then, the containers' networks and isolation rules are unknown.
func (o *Overlay) DropUntilConfigured() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	err := o.dropUntilConfigured()
	if err != nil {
		err = unusable(err)
		o.noteProblem(err) // Record the problem before the node first reports to the managers, so that it gets no tasks.
	}
	return err
}

// SetState makes the kernel's network configuration match a state, regardless of the previous configuration.
func (o *Overlay) SetState(ctx context.Context, s State) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.set(ctx, s)
}

func (o *Overlay) set(ctx context.Context, s State) error {
	s.Family = netkit.IPv4
	s, _ = allowed(s)
	same := o.done && equal(*o.want, s)
	if same && slices.Equal(o.want.Tunnel.Remotes, s.Tunnel.Remotes) {
		return nil // Nothing has changed. Run repairs changes that other programs make.
	}
	before := o.want
	o.want = &s
	if same { // Only tasks on other nodes have changed, which is the most frequent case.
		if err := reroute(*before, s); err == nil {
			return nil
		}
		o.done = false
		if err := o.setTunnelsAndRoutes(); err != nil {
			return err
		}
		o.done = true
		return nil
	}
	return o.converge(ctx, true)
}

// converge applies the desired state. It sets up the firewall before the routes, so that no address is
// reachable before it is isolated. If routes is false, it checks the routes only when a periodic check is
// due.
func (o *Overlay) converge(ctx context.Context, routes bool) (err error) {
	routes = routes || !o.done || time.Since(o.reached.at) >= reachPause*o.reached.took
	o.reached.postponed = !routes
	o.done = false
	bridges, err := o.bridges(ctx)
	if err != nil {
		return err
	}
	defer func() { o.noteProblem(err) }()
	if err := o.tables.set(*o.want, bridges); err != nil {
		return unusable(err)
	}
	ipv6, err6 := o.six.converge(*o.want, bridges) // Continue after an IPv6 error, because IPv4 works without IPv6.
	o.confined = slices.DeleteFunc(slices.Clone(o.want.Confined), func(a netip.Addr) bool { return a.Is6() && err6 != nil })
	if err := netkit.Sysctl("1", "net", "ipv4", "ip_forward"); err != nil {
		return unusable(err)
	}
	if err := netkit.EnsureGateway(); err != nil {
		return unusable(err)
	}
	if routes {
		if err := addLocalRoutes(netkit.IPv4, o.want.held()); err != nil {
			return unusable(err)
		}
		// Continue after an error, because containers need outbound access even if encryption or all tunnels fail.
		err = o.setTunnelsAndRoutes()
	}
	needs := forwardNeeds{
		tunnel:       len(o.want.Tunnel.Peers) > 0,
		secondTunnel: o.want.Tunnel.Second.IsValid(),
		encrypted:    o.want.encrypts(),
		ipv6:         ipv6,
	}
	if err := errors.Join(err, err6, o.keepForwardOpen(ctx, needs), o.keepUnderlayRules(ctx, true), o.setZone(ctx, zoned)); err != nil {
		return err
	}
	o.done = true
	return nil
}

// setTunnelsAndRoutes sets up the tunnels and the routes to tasks on other nodes. It sets up the unencrypted tunnel first,
// so that a failure of the encrypted tunnel does not affect it.
func (o *Overlay) setTunnelsAndRoutes() error {
	start := time.Now()
	defer func() { o.reached.at, o.reached.took = time.Now(), time.Since(start) }()
	s := *o.want
	var err error
	if s.Tunnel, err = s.Tunnel.reachable(); err != nil {
		return err
	}
	first := o.setPlainTunnel(s, netkit.Tunnel)
	second := o.setPlainTunnel(s, netkit.SecondTunnel) // A failure of this tunnel must not affect the peers that do not use it.
	if first != nil {
		return errors.Join(first, second)
	}
	if err := o.setReturnRules(s); err != nil {
		return errors.Join(second, err)
	}
	if err := o.setEncryptedTunnel(s); err != nil {
		o.broken.Store(&err)
		return errors.Join(second, fmt.Errorf("encrypted networks are cut off from other nodes: %w", err))
	}
	o.broken.Store(nil)
	return second
}

func (o *Overlay) setPlainTunnel(s State, name string) error {
	s = s.over(name)
	if s.Tunnel.Local.Is6() && !o.six.guards {
		return nil // Without the IPv6 firewall, the tunnel would accept packets from any host. converge reports the firewall's error.
	}
	end, err := s.plainEnd(name)
	if err != nil {
		return err
	}
	device, err := setEnd(name, end)
	if err != nil && name == netkit.Tunnel && end != nil {
		return unusable(fmt.Errorf("%s (UDP port %d): %w", name, s.Tunnel.Port, err))
	}
	if err != nil {
		return err
	}
	return end.setRoutes(s.traffic(false), device)
}

func (o *Overlay) setReturnRules(s State) error {
	if err := setRules(netkit.IPv4, returnRules(s)); err != nil || o.six.unused {
		return err
	}
	if len(s.IPv6) == 0 {
		s.Tunnel.Peers = nil
	}
	return setRules(netkit.IPv6, returnRules(s))
}

// Run repairs changes that other programs make to the overlay's kernel configuration, until ctx is canceled.
func (o *Overlay) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		return netkit.OnFirewallChange(ctx, o.log, verifyUnchangedEvery, func() { o.reconcile(ctx, false) })
	})
	g.Go(func() error { return o.verifyPeriodically(ctx) })
	g.Go(func() error { return o.watch(ctx) })
	return g.Wait()
}

func (o *Overlay) reconcile(ctx context.Context, routes bool) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.want == nil {
		return
	}
	if s, changed := allowed(*o.want); changed {
		o.want, routes = &s, true
	}
	repaired, err := o.verify()
	if err == nil {
		var six bool
		six, err = o.six.verify()
		repaired = repaired || six
	}
	o.verified = err == nil
	// Call converge even if a table could not be repaired, because it determines whether the node can still
	// run tasks.
	err = errors.Join(err, o.converge(ctx, routes))
	if ctx.Err() != nil || IsUnusable(err) {
		return // Either Run is stopping, or the problem was already logged when it first occurred.
	}
	if err != nil {
		o.log.Error("cannot restore the overlay network configuration", zap.Error(err))
	} else if repaired {
		o.log.Warn("the overlay's firewall tables were changed by another program; restored them")
	}
}

// Clear removes all overlay configuration from the kernel. IP forwarding stays enabled if the container
// engine also needs it.
func (o *Overlay) Clear(ctx context.Context) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.want, o.done, o.forwardChecked = nil, false, nil
	// Try every cleanup step, even if some fail.
	err := errors.Join(o.setPlainTunnel(State{}, netkit.Tunnel), o.setPlainTunnel(State{}, netkit.SecondTunnel))
	bridges, errBridges := o.bridges(ctx)
	if errBridges == nil {
		errBridges = o.six.host.clear(bridges)
	}
	return errors.Join(
		errBridges,
		closeForward(ctx),
		o.keepUnderlayRules(ctx, false),
		o.setZone(ctx, nil),
		addLocalRoutes(netkit.IPv4, nil),
		err,
		o.setEncryptedTunnel(State{}),
		setRules(netkit.IPv4, nil),
		netkit.RemoveGateway(),
		o.tables.clear(),
		o.six.clear(),
	)
}
