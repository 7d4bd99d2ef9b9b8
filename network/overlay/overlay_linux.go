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

	"shoal/internal/api"
	"shoal/internal/notify"
	"shoal/network/netkit"
	"shoal/network/wireguard"
)

// verifyEvery is how often everything is checked without a change event. Legacy iptables
// sends none, so this bounds how long containers' traffic can be blocked after the engine
// rewrote its rules.
const verifyEvery = 10 * time.Second

// reachPause times the duration of the last check of the tunnels and all routes is the least
// pause before the next one without an event: with thousands of nodes, it takes a second.
const reachPause = 50

// Overlay keeps a host's routes and firewall as the cluster's networks need.
type Overlay struct {
	log    *zap.Logger
	tables                                         // of IPv4
	six    twin                                    // of IPv6
	ask    func(context.Context) ([]string, error) // lists bridges of the engine
	wire   wire
	keys   keys
	// firewalld is set if the host's firewalld may be configured.
	firewalld bool

	mu    sync.Mutex // orders Set, reconciling and Clear
	want  *State
	done  bool     // want was reached
	named []string // bridges that the engine listed last
	// underlayRules are nil before OpenUnderlay.
	underlayRules []string
	reached       struct { // the last check of the tunnels and all routes
		at   time.Time
		took time.Duration
	}
	// broken is why the encrypted tunnel could not be set up.
	broken atomic.Pointer[error]

	state       atomic.Pointer[api.NodeState] // the last that was set
	keysChanged notify.Chan
}

// Option configures an optional part of an Overlay.
type Option func(*Overlay)

// WithBridges calls ask to find those bridges of the engine that have user-chosen names.
func WithBridges(ask func(context.Context) ([]string, error)) Option {
	return func(o *Overlay) { o.ask = ask }
}

// WithEncryption provides what encrypted networks need. Without it, their packets stay on
// the node.
func WithEncryption(w wire, k keys) Option {
	return func(o *Overlay) { o.wire, o.keys = w, k }
}

// WithFirewalld has firewalld accept the networks' traffic, where it runs. It changes the
// host's firewalld even when called from another network namespace.
func WithFirewalld() Option { return func(o *Overlay) { o.firewalld = true } }

// New returns an overlay; it does not touch the kernel before Set.
func New(log *zap.Logger, options ...Option) *Overlay {
	o := &Overlay{log: log, tables: newTables(netkit.IPv4, log), six: twin{tables: newTables(netkit.IPv6, log), senders: netkit.NewTable(netkit.IPv6, netkit.SendersTable, log), host: newHostOnly(log)}, keysChanged: notify.NewChan()}
	for _, set := range options {
		set(o)
	}
	return o
}

// wire is the device that carries the encrypted tunnel's packets.
type wire interface {
	Set(wireguard.Config) (index int, err error)
	Remove() error
}

// keys are the node's own WireGuard keys, which rotate.
type keys interface {
	// Keys returns the private key in use, zero if there is none, and the public keys that
	// others may know, the used one first.
	Keys() (used wireguard.Key, own []wireguard.Key)
	// Public returns what other nodes need to know.
	Public() api.WireGuard
	// Step performs the next step of a key rotation if it is due.
	Step(f wireguard.Facts) (changed bool, err error)
}

// Set configures the kernel for the networks of a node state. Whom the tasks accept comes
// first: a packet of a new client needs a route back, and then it also has its right.
func (o *Overlay) Set(ctx context.Context, state *api.NodeState) error {
	o.state.Store(state)
	s, restricted := Compile(state), CompileRestricted(state)
	o.mu.Lock()
	defer o.mu.Unlock()
	s.Keys = o.own()
	return errors.Join(o.clients.set(restricted), o.six.restrict(restricted.ipv6(state.Networks)), o.set(ctx, s))
}

// Closed returns an error if the task at an address does not accept all clients, but this
// node cannot keep them out: it must not start. For an IPv6 address, there is a firewall when Closed
// returns.
func (o *Overlay) Closed(task netip.Addr) error {
	if !task.Is6() {
		return o.clients.closed(task)
	}
	if o.six.known.Load() { // the usual case: containers do not wait for the lock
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

// DropUntilConfigured blocks containers' packets from leaving the host if its firewall has
// not been set since it started: their networks and isolation are not known yet.
func (o *Overlay) DropUntilConfigured() error {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.dropUntilConfigured()
}

// SetState makes the kernel equal to a state, whatever it was before.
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
		return nil // Run repairs what others change
	}
	before := o.want
	o.want = &s
	if same { // only tasks on other nodes changed, which happens all the time
		if err := reroute(*before, s); err == nil {
			return nil
		}
		o.done = false
		if err := o.reach(); err != nil {
			return err
		}
		o.done = true
		return nil
	}
	return o.converge(ctx, true)
}

// converge sets the firewall before routes, so that no address is reachable before its
// isolation is in place. Without routes, it checks them only if that is due.
func (o *Overlay) converge(ctx context.Context, routes bool) error {
	routes = routes || !o.done || time.Since(o.reached.at) >= reachPause*o.reached.took
	o.done = false
	bridges, err := o.bridges(ctx)
	if err != nil {
		return err
	}
	if err := o.tables.set(*o.want, bridges); err != nil {
		return err
	}
	ipv6, err6 := o.six.converge(*o.want, bridges) // IPv4 works without
	if err := netkit.Sysctl("1", "net", "ipv4", "ip_forward"); err != nil {
		return err
	}
	if err := netkit.EnsureGateway(); err != nil {
		return err
	}
	if routes {
		if err := addLocalRoutes(netkit.IPv4, o.want.held()); err != nil {
			return err
		}
		// Containers need access to the outside even if encryption, or every tunnel, fails.
		err = o.reach()
	}
	if err := errors.Join(err, err6, openForward(ctx, o.want.Tunnel, o.want.encrypts(), ipv6), o.keepUnderlayRules(ctx, true), o.setZone(ctx, zoned)); err != nil {
		return err
	}
	o.done = true
	return nil
}

// reach sets up the tunnels and the routes to other nodes' tasks. The plain tunnel comes
// first, so that a failure of the encrypted one does not affect it.
func (o *Overlay) reach() error {
	start := time.Now()
	defer func() { o.reached.at, o.reached.took = time.Now(), time.Since(start) }()
	s := *o.want
	var err error
	if s.Tunnel, err = s.Tunnel.reachable(); err != nil {
		return err
	}
	first := o.setPlainTunnel(s, netkit.Tunnel)
	second := o.setPlainTunnel(s, netkit.SecondTunnel) // the other peers do not depend on it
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
		return nil // it would accept packets from any host; converge returns the firewall's error
	}
	end, err := s.plainEnd(name)
	if err != nil {
		return err
	}
	device, err := setEnd(name, end)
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

// Run repairs what others change, until ctx ends.
func (o *Overlay) Run(ctx context.Context) error {
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		return netkit.OnFirewallChange(ctx, o.log, verifyEvery, func() { o.reconcile(ctx, false) })
	})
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
	if err == nil {
		err = o.converge(ctx, routes)
	}
	if ctx.Err() != nil {
		return // interrupted by the end of Run
	}
	if err != nil {
		o.log.Error("cannot restore the overlay", zap.Error(err))
	} else if repaired {
		o.log.Warn("the overlay's firewall tables were changed from outside; restored")
	}
}

// Clear removes everything of the overlay from the kernel. Forwarding stays on if the engine
// needs it too.
func (o *Overlay) Clear(ctx context.Context) error {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.want, o.done = nil, false
	// Try each, even if others fail.
	err := errors.Join(o.setPlainTunnel(State{}, netkit.Tunnel), o.setPlainTunnel(State{}, netkit.SecondTunnel))
	bridges, errBridges := o.bridges(ctx)
	if errBridges == nil {
		errBridges = o.six.host.clear(bridges)
	}
	return errors.Join(errBridges, closeForward(ctx), o.keepUnderlayRules(ctx, false), o.setZone(ctx, nil), addLocalRoutes(netkit.IPv4, nil), err, o.setEncryptedTunnel(State{}), setRules(netkit.IPv4, nil), netkit.RemoveGateway(), o.tables.clear(), o.six.clear())
}
