package floating

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/lib/poll"
	"github.com/shoal-cluster/shoal/cluster/lib/reconcile"
)

// checkEvery is the interval at which the host's IP addresses are polled when the kernel reports no changes.
const checkEvery = 10 * time.Second

// unusedCheckEvery replaces checkEvery while there is no floating IP to hold and no gateway to look up.
const unusedCheckEvery = time.Minute

// Config holds the settings for managing this host's floating IPs.
type Config struct {
	NodeID, Hostname string
	// Command is a program that runs when this node acquires a floating IP. It is "" if no command is configured.
	Command string
	Log     *zap.Logger
}

// Holder maintains on this host the floating IPs that the managers assign to it. A floating IP stays on the
// host long enough for a daemon restart, and the new daemon takes it over.
type Holder struct {
	// Changed is notified when the result of HostAddrs or HeldAddrs changes, and after the first check.
	Changed notify.Chan

	cfg  Config
	log  *zap.Logger
	wake notify.Chan

	gateways gateways // cached default gateways of the host's interfaces; only the Run method accesses this field

	mu        sync.Mutex
	wanted    []netip.Prefix // the floating IPs that the managers assign to this node; nil until the first node state arrives
	known     bool           // the managers have sent a node state
	current   bool           // the node state is from the current session with the managers
	hostAddrs []api.HostAddr
	problems  map[netip.Addr]problems // the problems of each floating IP that is assigned to this node
}

// problems holds the reasons why a floating IP does not work on this host. The fields are empty if the IP works.
type problems struct{ address, command string }

// New returns a Holder, which manages this host's floating IPs. The Holder does not change the host until Run
// is called.
func New(cfg Config) *Holder {
	return &Holder{Changed: notify.NewChan(), cfg: cfg, log: cfg.Log, wake: notify.NewChan(), problems: map[netip.Addr]problems{}}
}

// Set updates the assigned floating IPs from the node state that the managers sent.
func (h *Holder) Set(s *api.NodeState) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.known && h.current && slices.Equal(h.wanted, s.Addresses) {
		return
	}
	h.wanted, h.known, h.current = s.Addresses, true, true
	h.wake.Notify()
}

// Online is called when a session with the managers starts or ends. After a session ends, the node state
// counts as stale until the next call to Set.
func (h *Holder) Online(yes bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !yes {
		h.current = false
	}
}

func (h *Holder) isCurrent() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.current
}

// HostAddrs returns the IP addresses from the host's own network configuration, without floating IPs.
func (h *Holder) HostAddrs() []api.HostAddr {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.hostAddrs
}

// HeldAddrs returns the floating IPs that the managers have assigned to this node, each with its problem, if any.
func (h *Holder) HeldAddrs() (all []api.HeldAddr) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, a := range slices.SortedFunc(maps.Keys(h.problems), netip.Addr.Compare) {
		p := h.problems[a]
		if p.address == "" {
			p.address = p.command
		}
		all = append(all, api.HeldAddr{Addr: a, Problem: p.address})
	}
	return all
}

// report updates the recorded problems of a floating IP.
func (h *Holder) report(a netip.Addr, change func(*problems)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	was, known := h.problems[a]
	is := was
	change(&is)
	if known && is == was {
		return
	}
	h.problems[a] = is
	h.Changed.Notify()
	if is.address != was.address && is.address != "" {
		h.log.Warn("cannot hold a floating IP", zap.Stringer("address", a), zap.String("reason", is.address))
	}
}

func (h *Holder) forget(a netip.Addr) {
	h.mu.Lock()
	defer h.mu.Unlock()
	delete(h.problems, a)
	h.Changed.Notify()
}

// Run holds the floating IPs until ctx is canceled. It leaves the IPs on the host, so that the next Run can
// take them over.
func (h *Holder) Run(ctx context.Context) error {
	if err := checkPacketSocket(); err != nil {
		h.log.Info("this node cannot hold floating IPs", zap.NamedError("why", err))
		h.Changed.Notify()
		<-ctx.Done()
		return ctx.Err()
	}
	var all sync.WaitGroup
	defer all.Wait()
	changes := notify.NewChan()
	all.Go(func() { watch(ctx, changes, h.log) })
	held := map[netip.Prefix]*address{}
	var workers reconcile.Workers[netip.Prefix]
	defer workers.Wait()
	for first := true; ; first = false {
		interval := checkEvery
		if err := h.reconcile(ctx, held, &workers); err != nil {
			h.log.Warn("cannot read this host's IP addresses; retrying", zap.Error(err))
		} else if !first && len(held) == 0 && h.gateways.read.IsZero() {
			interval = unusedCheckEvery
		}
		if first {
			h.Changed.Notify()
		}
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-h.wake:
		case <-changes:
		case <-poll.Next(interval):
		}
	}
}

// reconcile starts to hold the floating IPs that are assigned to this host, and removes all other floating IPs.
func (h *Holder) reconcile(ctx context.Context, held map[netip.Prefix]*address, workers *reconcile.Workers[netip.Prefix]) error {
	here, err := hostAddrs()
	if err != nil {
		return err
	}
	wanted, stopped := h.take(here, h.gateways.describe(here, time.Now())), false
	for p := range held {
		if !slices.Contains(wanted, p) {
			<-workers.Stop(p)
			delete(held, p)
			h.forget(p.Addr())
			stopped = true
		}
	}
	if stopped { // Read the addresses again, because a worker may have added its floating IP just before it stopped.
		if here, err = hostAddrs(); err != nil {
			return err
		}
	}
	for _, a := range here {
		if a.floating && !slices.ContainsFunc(wanted, func(p netip.Prefix) bool { return p.Addr() == a.addr.Addr() }) {
			if err := unset(a.on, a.addr.Addr()); err != nil {
				return err
			}
			h.log.Info("floating IP released", zap.Stringer("address", a.addr.Addr()), zap.String("interface", a.on.name))
		}
	}
	for _, p := range wanted {
		if a := held[p]; a != nil {
			a.wake.Notify()
			continue
		}
		a := newAddress(h, p)
		held[p] = a
		workers.Start(ctx, p, a.run)
	}
	return nil
}

// take records the host's own IP addresses and returns the floating IPs that the host should hold. Until the
// managers send their first node state, these are the floating IPs that a previous daemon left on the host.
func (h *Holder) take(here []hostAddr, own []api.HostAddr) (wanted []netip.Prefix) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if !slices.Equal(own, h.hostAddrs) {
		h.hostAddrs = own
		h.Changed.Notify()
	}
	if h.known {
		return h.wanted
	}
	for _, a := range here {
		if !a.floating {
			continue
		}
		if p, ok := subnetOf(here, a); ok {
			wanted = append(wanted, p)
		} else if h.cfg.Command != "" {
			wanted = append(wanted, a.addr)
		}
	}
	return wanted
}

// subnetOf returns a floating IP with the prefix length of the subnet that its interface is in.
func subnetOf(here []hostAddr, a hostAddr) (netip.Prefix, bool) {
	for _, o := range here {
		if !o.floating && o.on.index == a.on.index && o.addr.Contains(a.addr.Addr()) {
			return netip.PrefixFrom(a.addr.Addr(), o.addr.Bits()), true
		}
	}
	return netip.Prefix{}, false
}

// Clear removes all floating IPs from this host. Call it only after Run has returned.
func (h *Holder) Clear() error {
	here, err := hostAddrs()
	if err != nil {
		return fmt.Errorf("remove floating IPs: %w", err)
	}
	var errs []error
	for _, a := range here {
		if a.floating {
			errs = append(errs, unset(a.on, a.addr.Addr()))
		}
	}
	return errors.Join(errs...)
}
