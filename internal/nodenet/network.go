package nodenet

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"reflect"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/lib/reconcile"
	"github.com/shoal-cluster/shoal/network/underlay"
)

// Device is the WireGuard device. It is implemented by *underlay.Device.
type Device interface {
	Set(ctx context.Context, c underlay.Config) error
	Watch(ctx context.Context, unreached func(relays []netip.Addr)) error
	Carry(ctx context.Context, peer netip.Addr, conn net.Conn) error
	Remove() error
}

// Config configures a Network.
type Config struct {
	DataDir string
	NodeID  string
	// Joined holds the WireGuard network settings and the IP address that the node received when it joined.
	// Names holds the addresses that the user specified to join. Both are zero if the cluster had no
	// WireGuard network at that time.
	Joined View
	Names  []string
	Device Device
	// KeepKey makes the node's WireGuard key persistent. The node uses the saved key, unless that key is
	// zero, and the keep function is called to save each private key before the key is reported as in use.
	// KeepKey is set to wireguard.NodeKeys.Keep.
	KeepKey func(saved wgtypes.Key, keep func(private wgtypes.Key)) error
	// Endpoints returns this node's addresses outside the WireGuard network.
	Endpoints func() ([]netip.AddrPort, error)
	// Started is called once the WireGuard device exists, to allow the device's packets through the host's firewall.
	Started func(ctx context.Context) error
	Log     *zap.Logger
}

// Network keeps the configuration of the WireGuard device in sync with the node's latest information about
// the WireGuard network and its peers (View). It does nothing until it has that information.
type Network struct {
	cfg Config
	log *zap.Logger
	// on is closed when the node has both a WireGuard key and the settings of the WireGuard network (View).
	on      chan struct{}
	changed notify.Chan // changed signals that the WireGuard device must be reconfigured.
	// moved signals that the node's addresses outside the WireGuard network have changed; see EndpointsChanged.
	moved notify.Chan
	// unreached signals that the list of relays that cannot be reached over UDP (the relays field) has changed.
	unreached notify.Chan

	mu   sync.Mutex
	view View
	// names holds the manager addresses that the user specified, either to join (Config.Names) or to
	// reconnect later (addName).
	names      []string
	contacts   []Contact
	private    wgtypes.Key
	keyUnsaved bool
	// introduced holds, by node ID, the WireGuard keys that peers have presented over TLS and that are not
	// yet in this node's list of peers (View).
	introduced map[string]string
	endpoints  []netip.AddrPort
	relays     []netip.Addr // relays lists the relays that cannot be reached over UDP.
	// streams maps the cancel function of each TCP connection to the peer's node ID, so that a node's
	// connections can be closed.
	streams map[*context.CancelFunc]string

	// The following fields are used only by Start, and afterwards only by Run.
	saved Saved
	set   underlay.Config // set is the configuration that was applied to the WireGuard device, or zero if none is applied.
}

// New returns a Network. Call Start, then Run.
func New(cfg Config) *Network {
	return &Network{
		cfg: cfg, log: cfg.Log, names: cfg.Names, on: make(chan struct{}), changed: notify.NewChan(), moved: notify.NewChan(), unreached: notify.NewChan(),
		introduced: map[string]string{}, streams: map[*context.CancelFunc]string{},
	}
}

// View returns the node's current knowledge of the WireGuard network.
func (n *Network) View() View {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.view
}

// Endpoints returns the node's addresses outside the WireGuard network, with the best address first. It
// returns nil if the node is not in a WireGuard network.
func (n *Network) Endpoints() []netip.AddrPort {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.endpoints
}

// EndpointsChanged returns a channel that is notified when the node's addresses outside the WireGuard network change.
func (n *Network) EndpointsChanged() <-chan struct{} { return n.moved }

// Start brings up the WireGuard device with the saved configuration, if there is one. If Start fails, Run
// tries again.
func (n *Network) Start(ctx context.Context) error {
	saved, err := loadPeers(n.cfg.DataDir)
	if err != nil {
		n.log.Warn("cannot read the saved WireGuard peers; requesting them from the managers", zap.Error(err))
	}
	n.saved = saved
	if !saved.On() {
		saved = Saved{View: n.cfg.Joined}
	}
	if !saved.On() {
		return nil
	}
	n.mu.Lock()
	n.view, n.contacts = saved.View, saved.Contacts
	n.mu.Unlock()
	return n.apply(ctx)
}

// keepKey saves a WireGuard private key to disk before other nodes learn that the key is in use.
func (n *Network) keepKey(private wgtypes.Key) {
	var err error
	if old, _ := loadKey(n.cfg.DataDir); old != private {
		err = saveKey(n.cfg.DataDir, private)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.private, n.keyUnsaved = private, err != nil // If saving the key failed, apply retries and reports the error.
	n.changed.Notify()
}

// begin loads the WireGuard key the first time that the node is in the WireGuard network after a daemon start.
func (n *Network) begin() error {
	select {
	case <-n.on:
		return nil
	default:
	}
	key, err := loadKey(n.cfg.DataDir)
	if err != nil {
		n.log.Warn("cannot read this node's WireGuard key; registering a new key with the managers", zap.Error(err))
	}
	if err := n.cfg.KeepKey(key, n.keepKey); err != nil {
		return err
	}
	n.findEndpoints()
	close(n.on)
	return nil
}

// apply updates the saved files and the WireGuard device. The device receives its peers even if the disk is full.
func (n *Network) apply(ctx context.Context) error {
	if err := n.begin(); err != nil {
		return err
	}
	n.mu.Lock()
	now, private, introduced := Saved{n.view, n.contacts}, n.private, maps.Clone(n.introduced)
	var errs []error
	if n.keyUnsaved {
		err := saveKey(n.cfg.DataDir, private)
		n.keyUnsaved, errs = err != nil, append(errs, err)
	}
	n.mu.Unlock()
	if c := compile(now.View, private, now.Contacts, introduced); !reflect.DeepEqual(c, n.set) {
		fresh := !n.set.Addr.IsValid()
		n.set = underlay.Config{}
		if err := n.cfg.Device.Set(ctx, c); err != nil {
			errs = append(errs, fmt.Errorf("set up the WireGuard network: %w", err))
		} else if n.set = c; fresh {
			if err := n.cfg.Started(ctx); err != nil && ctx.Err() == nil {
				n.log.Warn("cannot open the host's firewall for the WireGuard network", zap.Error(err))
			}
		}
	}
	if !now.sameNetwork(n.saved.View) || !slices.Equal(now.Contacts, n.saved.Contacts) {
		if err := savePeers(n.cfg.DataDir, now); err != nil {
			return errors.Join(append(errs, fmt.Errorf("save the WireGuard peers: %w", err))...)
		}
		n.saved = now
	}
	return errors.Join(errs...)
}

const (
	// minPause and maxPause are the limits of the backoff between connection attempts.
	minPause, maxPause = 250 * time.Millisecond, time.Minute
	// minRetry and maxRestart are the limits of the delay before the WireGuard device is configured again.
	minRetry, maxRestart = 50 * time.Millisecond, 5 * time.Second
	// endpointCheckInterval is how often the node checks its own addresses outside the WireGuard network. The WireGuard
	// device detects new addresses immediately and tells its connected peers, so this check only helps nodes
	// that have no connection to this node yet.
	endpointCheckInterval = 15 * time.Second
)

// Run reconfigures the WireGuard device after every change, and restarts the device's process when it exits.
// The device keeps running after Run returns.
func (n *Network) Run(ctx context.Context) error {
	for !n.View().On() {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-n.changed:
		}
	}
	var watching sync.WaitGroup
	defer watching.Wait()
	look := time.NewTicker(endpointCheckInterval)
	defer look.Stop()
	var (
		ended   chan error // ended receives the result of Device.Watch. It is nil while the device is not being watched.
		since   time.Time  // since is when Device.Watch was last started.
		failing bool       // whether the last attempt to set the device failed
		problem string
	)
	// pause is the delay before the next restart of the device's process.
	restart := reconcile.Backoff{Min: minPause, Max: maxRestart}
	retry := reconcile.Backoff{Min: minRetry, Max: maxRestart} // retry is the delay before the next attempt after an error.
	for {
		var again <-chan time.Time
		if err := n.apply(ctx); err == nil {
			problem, failing = "", false
			retry.Reset()
		} else {
			// Do not log the first error, because its only cause may be that the device's process is just exiting.
			if failing && err.Error() != problem && ctx.Err() == nil {
				problem = err.Error()
				n.log.Error("cannot update the WireGuard network; retrying", zap.Error(err))
			}
			failing = true
			again = time.After(retry.Next())
		}
		if ended == nil && n.set.Addr.IsValid() {
			result := make(chan error, 1)
			ended, since = result, time.Now()
			watching.Go(func() { result <- n.cfg.Device.Watch(ctx, n.setUnreached) })
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-n.changed:
		case <-again:
		case <-look.C:
			n.findEndpoints()
		case err := <-ended:
			if time.Since(since) > maxRestart {
				restart.Reset() // A process that ran for a while is started again immediately.
			} else {
				restart.Wait(ctx)
			}
			if ctx.Err() != nil {
				return ctx.Err()
			}
			n.log.Warn("the WireGuard process exited; restarting it", zap.Error(err))
			ended, n.set = nil, underlay.Config{}
		}
	}
}

func (n *Network) setUnreached(relays []netip.Addr) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.relays = slices.Clone(relays)
	n.unreached.Notify()
}

func (n *Network) findEndpoints() {
	found, err := n.cfg.Endpoints()
	if err != nil {
		n.log.Warn("cannot list this machine's addresses", zap.Error(err))
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if found = n.view.UsableEndpoints(found); !slices.Equal(found, n.endpoints) {
		n.endpoints = found
		n.moved.Notify()
	}
}

// Clear removes the WireGuard device. Call it after Run has returned.
func (n *Network) Clear() error {
	if !n.View().On() {
		return nil
	}
	return n.cfg.Device.Remove()
}

// OuterAddrs returns the addresses outside the WireGuard network at which a peer's TLS port may be reachable.
// The addresses that the user specified to join come first.
func (n *Network) OuterAddrs(p api.UnderlayPeer) []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return addrsOf(p, n.contacts)
}
