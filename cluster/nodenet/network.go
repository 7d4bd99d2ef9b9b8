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

	"shoal/internal/notify"
	"shoal/network/underlay"
)

// Device is an *underlay.Device.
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
	// Joined is the network and the address that the node got when it joined, and Names the addresses that
	// the user gave for that. They are zero if the cluster had no such network then.
	Joined View
	Names  []string
	Device Device
	// KeepKey is wireguard.NodeKeys.Keep.
	KeepKey func(saved wgtypes.Key, keep func(private wgtypes.Key)) error
	// Endpoints returns this node's outer addresses.
	Endpoints func() ([]netip.AddrPort, error)
	// Started is called when the device exists, to let its packets through the host's firewall.
	Started func(ctx context.Context) error
	Log     *zap.Logger
}

// Network keeps the device equal to the newest View. It does nothing until there is one.
type Network struct {
	cfg       Config
	log       *zap.Logger
	on        chan struct{} // closed when the device has a key and a view
	changed   notify.Chan   // the device must be set
	moved     notify.Chan   // see EndpointsChanged
	unreached notify.Chan   // relays has changed

	mu         sync.Mutex
	view       View
	contacts   []Contact
	private    wgtypes.Key
	keyUnsaved bool
	// introduced has the keys that peers have shown over TLS and that the view lacks, by node ID.
	introduced map[string]string
	endpoints  []netip.AddrPort
	relays     []netip.Addr                   // that UDP does not reach
	streams    map[*context.CancelFunc]string // to end those of a node, by its ID

	// Of Start, and then of Run.
	saved Saved
	set   underlay.Config // zero unless the device has it
}

// New returns a Network. Call Start, then Run.
func New(cfg Config) *Network {
	return &Network{
		cfg: cfg, log: cfg.Log, on: make(chan struct{}), changed: notify.NewChan(), moved: notify.NewChan(), unreached: notify.NewChan(),
		introduced: map[string]string{}, streams: map[*context.CancelFunc]string{},
	}
}

// View returns what the node knows now.
func (n *Network) View() View {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.view
}

// Endpoints returns the node's outer addresses, the best first; nil if it is in no such network.
func (n *Network) Endpoints() []netip.AddrPort {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.endpoints
}

// EndpointsChanged receives when the result of Endpoints has changed.
func (n *Network) EndpointsChanged() <-chan struct{} { return n.moved }

// Start brings up the device as it was saved, if it was. After an error, Run tries again.
func (n *Network) Start(ctx context.Context) error {
	saved, err := loadPeers(n.cfg.DataDir)
	if err != nil {
		n.log.Warn("cannot read the saved peers; asking the managers for them", zap.Error(err))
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

// keepKey saves a private key, before others learn that it is used.
func (n *Network) keepKey(private wgtypes.Key) {
	var err error
	if old, _ := loadKey(n.cfg.DataDir); old != private {
		err = saveKey(n.cfg.DataDir, private)
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.private, n.keyUnsaved = private, err != nil // apply tries again, and reports it
	n.changed.Notify()
}

// begin gets the key when the node is in the network for the first time since it started.
func (n *Network) begin() error {
	select {
	case <-n.on:
		return nil
	default:
	}
	key, err := loadKey(n.cfg.DataDir)
	if err != nil {
		n.log.Warn("cannot read this node's key; registering another with the managers", zap.Error(err))
	}
	if err := n.cfg.KeepKey(key, n.keepKey); err != nil {
		return err
	}
	n.findEndpoints()
	close(n.on)
	return nil
}

// apply brings files and device up to date. A full disk does not keep peers from the device.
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
			return errors.Join(append(errs, fmt.Errorf("save the peers: %w", err))...)
		}
		n.saved = now
	}
	return errors.Join(errs...)
}

const (
	// minPause and maxPause bound the backoff of connections.
	minPause, maxPause = 250 * time.Millisecond, time.Minute
	// minRetry and maxRestart bound the pause before the device is set again.
	minRetry, maxRestart = 50 * time.Millisecond, 5 * time.Second
	// lookEvery is how often the node looks for its outer addresses. The device notices new ones at once,
	// and tells its peers: these are for nodes that have no path yet.
	lookEvery = 15 * time.Second
)

// Run sets the device at every change, and starts its process again when that ends. The device outlives Run.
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
	look := time.NewTicker(lookEvery)
	defer look.Stop()
	var (
		ended   chan error    // nil while nothing is watched
		since   time.Time     // of the last Watch
		pause   time.Duration // before the next start
		retry   time.Duration // before the next attempt after an error
		problem string
	)
	for {
		var again <-chan time.Time
		if err := n.apply(ctx); err == nil {
			problem, retry = "", 0
		} else {
			// The first error may only be that of a process that is just ending.
			if retry > 0 && err.Error() != problem && ctx.Err() == nil {
				problem = err.Error()
				n.log.Error("cannot update the WireGuard network; retrying", zap.Error(err))
			}
			retry = min(max(2*retry, minRetry), maxRestart)
			again = time.After(retry)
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
			if pause = min(max(2*pause, minPause), maxRestart); time.Since(since) > maxRestart {
				pause = 0
			}
			if ctx.Err() != nil || !notify.Sleep(ctx, pause) {
				return ctx.Err()
			}
			n.log.Warn("the process of the WireGuard network has ended; starting it again", zap.Error(err))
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

// Clear removes the device, after Run has ended.
func (n *Network) Clear() error {
	if !n.View().On() {
		return nil
	}
	return n.cfg.Device.Remove()
}
