package plugin

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/containerd/errdefs"
	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/cluster/rpc"
)

// AttachmentsConfig configures Attachments.
type AttachmentsConfig struct {
	// State returns the last state that the managers sent to this node, or nil.
	State func() *api.NodeState
	// Ask sends a request to the managers. It is nil if this node is a locked manager.
	Ask rpc.Target
	// Names returns the names that the engine has for the container with the given IP address.
	Names func(ctx context.Context, networkID string, addr netip.Addr) ([]string, error)
	// FailedStarts returns the standalone containers that the engine could not start, as a map from container
	// name to the engine's error. Start tries to start such a container again.
	FailedStarts func(ctx context.Context) (map[string]string, error)
	Start        func(ctx context.Context, container string) error
	Log          *zap.Logger
}

// Attachments manages the IP addresses of standalone containers on cluster networks. It requests addresses
// from the managers and releases addresses that no container uses. It does not create the attachable networks
// on the Docker engine: the component that runs tasks (the worker) does that.
type Attachments struct {
	cfg     AttachmentsConfig
	release chan Place
	joined  chan Place
	idle    map[Place]time.Time // for each address that this node holds without a container, when it was first seen unused
	online  atomic.Bool         // the node has a session with the leader
	began   notify.Chan         // notified when a session with the leader starts
}

// NewAttachments returns Attachments for a configuration.
func NewAttachments(cfg AttachmentsConfig) *Attachments {
	return &Attachments{cfg: cfg, release: make(chan Place, releases), joined: make(chan Place, releases), idle: map[Place]time.Time{}, began: notify.NewChan()}
}

const (
	// releases is the capacity of the queues of addresses that wait to be released or to have their
	// container's names reported. The next periodic check finds any address that did not fit or was lost.
	releases = 256
	// unusedAddrCheckInterval is how often this node checks for standalone container addresses that no container uses.
	unusedAddrCheckInterval = 15 * time.Second
	// nameEvery is the polling interval for the names of a container that is starting. The engine lists the
	// container only after it has started.
	nameEvery = 100 * time.Millisecond
	// unusedAddrTTL is how long an IP address may remain unused before it is released. The engine requests an
	// address some time before the container gets it.
	unusedAddrTTL = time.Minute
	// stateWaitTimeout is how long a container's start waits for this node to receive the state for the container's
	// network. After that, the container starts anyway, and the network configuration follows shortly.
	stateWaitTimeout = 2 * time.Second
)

// Request implements Addresses. A task requests the IP address that it was already assigned, and the driver
// has checked that no local container is using that address. Until the managers have sent a node state, task
// addresses are unknown and every request for a specific address is granted, so that containers can restart
// while no manager is reachable.
func (g *Attachments) Request(ctx context.Context, networkID string, want netip.Addr) (netip.Prefix, error) {
	if want.IsValid() {
		s := g.cfg.State()
		if s == nil {
			return netip.PrefixFrom(want, want.BitLen()), nil
		}
		// A task that has exited is never started again, so the managers must decide whether its address is free.
		if t := taskAt(s, Place{networkID, want}); t != nil && !api.Terminal(t.Status.State) {
			for _, at := range t.Networks {
				if at.NetworkID == networkID {
					return at.Addr, nil
				}
			}
		}
	}
	if g.cfg.Ask == nil {
		return netip.Prefix{}, errdefs.ErrUnavailable.WithMessage(noAddress + ": this manager is locked; run \"shoal swarm unlock\" first")
	}
	given, err := AttachCall.Ask(ctx, g.cfg.Ask, Place{networkID, want})
	if err != nil {
		return netip.Prefix{}, fmt.Errorf(noAddress+": %w", err)
	}
	g.waitForState(ctx, given.Addr())
	return given, nil
}

// waitForState waits until this node's state lists a standalone container with the given IP address.
func (g *Attachments) waitForState(ctx context.Context, addr netip.Addr) {
	ctx, cancel := context.WithTimeout(ctx, stateWaitTimeout)
	defer cancel()
	for range notify.NowAndEvery(ctx, 10*time.Millisecond) {
		if s := g.cfg.State(); s != nil {
			for p := range standaloneAddrs(s) {
				if p.Addr == addr {
					return
				}
			}
		}
	}
}

// Release implements Addresses.
func (g *Attachments) Release(networkID string, addr netip.Addr) {
	select {
	case g.release <- Place{networkID, addr}:
	default:
	}
}

// Joined implements Addresses.
func (g *Attachments) Joined(networkID string, addr netip.Addr) {
	select {
	case g.joined <- Place{networkID, addr}:
	default:
	}
}

// OwnsDefaultRoute implements Addresses. A task's default route uses the first of its networks that is not
// internal. If the task publishes ports, that is the ingress network. Clients of published ports are sent to
// the task's address on that network, so replies must come from there.
func (g *Attachments) OwnsDefaultRoute(networkID string, addr netip.Addr) (yes, known bool) {
	s := g.cfg.State()
	if s == nil {
		return false, false
	}
	t := taskAt(s, Place{networkID, addr})
	if t == nil {
		return false, false
	}
	for _, at := range t.Networks {
		if n := s.Networks[at.NetworkID]; n != nil && !n.Spec.Internal {
			return at.NetworkID == networkID, true
		}
	}
	// All networks are internal, so the first network gets only a route to the host.
	return t.Networks[0].NetworkID == networkID, true
}

// IsStandalone implements Addresses. Before the managers have sent a state, it returns
// false.
func (g *Attachments) IsStandalone(networkID string, addr netip.Addr) bool {
	s := g.cfg.State()
	return s != nil && taskAt(s, Place{networkID, addr}) == nil
}

// taskAt returns the task on this node that has the given IP address. If there is none, it returns an exited
// task that had the address, or nil.
func taskAt(s *api.NodeState, p Place) (had *api.Task) {
	for _, a := range s.Tasks {
		for _, at := range a.Task.Networks {
			if at.NetworkID != p.NetworkID || at.Addr.Addr() != p.Addr {
				continue
			}
			if !api.Terminal(a.Task.Status.State) {
				return a.Task
			}
			had = a.Task
		}
	}
	return had
}

// standaloneAddrs returns the IP addresses that this node holds for standalone containers, with their records from
// the node state.
func standaloneAddrs(s *api.NodeState) map[Place]*api.Remote {
	own := map[Place]*api.Remote{}
	if s.Node == nil {
		return own
	}
	for _, r := range s.Remotes {
		for _, at := range r.Networks {
			if r.NodeID == s.Node.ID {
				own[Place{at.NetworkID, at.Addr.Addr()}] = r
			}
		}
	}
	return own
}

// Run releases unused IP addresses and reports container names to the managers until ctx is canceled. inUse
// lists the addresses that containers currently have.
func (g *Attachments) Run(ctx context.Context, inUse func() (map[netip.Addr]bool, error)) error {
	tick := time.NewTicker(unusedAddrCheckInterval)
	defer tick.Stop()
	fresh := map[Place]time.Time{} // join times of the containers whose names have not been reported yet
	for {
		var soon <-chan time.Time
		if len(fresh) > 0 {
			soon = time.After(nameEvery)
		}
		select {
		case <-ctx.Done():
			return nil
		case p := <-g.release:
			if s := g.cfg.State(); s != nil && standaloneAddrs(s)[p] != nil {
				g.releaseAddr(ctx, p)
			}
		case p := <-g.joined:
			if s := g.cfg.State(); s != nil && taskAt(s, p) == nil {
				fresh[p] = time.Now()
			}
		case <-soon:
			for p, since := range fresh {
				if g.name(ctx, p, nil) || time.Since(since) > unusedAddrCheckInterval {
					delete(fresh, p)
				}
			}
		case <-tick.C:
			g.collect(ctx, inUse)
		}
	}
}

// collect releases IP addresses that no container has, because the container was removed while no manager was
// reachable or was never started.
func (g *Attachments) collect(ctx context.Context, inUse func() (map[netip.Addr]bool, error)) {
	s := g.cfg.State()
	if s == nil {
		return
	}
	held := standaloneAddrs(s)
	if len(held) == 0 { // Most nodes have no standalone containers. Skip listing all routes, which may be slow.
		clear(g.idle)
		return
	}
	used, err := inUse()
	if err != nil {
		g.cfg.Log.Warn("cannot list the containers' IP addresses; not releasing any", zap.Error(err))
		return
	}
	now := time.Now()
	maps.DeleteFunc(g.idle, func(p Place, _ time.Time) bool { return held[p] == nil || used[p.Addr] })
	for p, r := range held {
		since, ok := g.idle[p]
		switch {
		case used[p.Addr]:
			g.name(ctx, p, r.Names) // The container may have been renamed.
		case !ok:
			g.idle[p] = now
		case now.Sub(since) >= unusedAddrTTL:
			g.releaseAddr(ctx, p)
		}
	}
}

func (g *Attachments) releaseAddr(ctx context.Context, p Place) {
	bounded, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	if err := DetachCall.Tell(bounded, g.cfg.Ask, p); err != nil && ctx.Err() == nil {
		g.cfg.Log.Warn("cannot release a container's IP address; retrying", zap.Stringer("address", p.Addr), zap.Error(err))
	}
}

// name reports the DNS names of a standalone container to the managers if the names differ from the
// previously reported names in the parameter "known". It returns true if the managers now have the current
// names.
func (g *Attachments) name(ctx context.Context, p Place, known []string) (done bool) {
	ctx, cancel := context.WithTimeout(ctx, callTime)
	defer cancel()
	names, err := g.cfg.Names(ctx, p.NetworkID, p.Addr)
	if err == nil && len(names) > 0 && !slices.Equal(names, known) {
		err = NameCall.Tell(ctx, g.cfg.Ask, NamedPlace{p, names})
	}
	if err != nil {
		g.cfg.Log.Debug("cannot report a container's names; retrying", zap.Stringer("address", p.Addr), zap.Error(err))
	}
	return err == nil && len(names) > 0
}

// callTime is the timeout for one request to the leader.
const callTime = 5 * time.Second
