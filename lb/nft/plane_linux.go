package nft

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/lb"
	"github.com/shoal-cluster/shoal/network/netkit"
)

// verifyEvery is how often the whole nftables table is read back and verified when no firewall change event occurs.
const verifyEvery = time.Minute

// Plane is the data plane that implements the routing mesh in the kernel with nftables.
type Plane struct {
	log    *zap.Logger
	family netkit.Family
	table  *netkit.Table
	takes  func(lb.Port) bool

	used start // triggered by the first call to Apply

	mu   sync.Mutex // serializes Apply, Clear and the repairs that Run makes
	last *lb.Change // the last applied change; nil when nothing is served
	// synced is true if the kernel's rules match the last change and connection tracking has no entries that
	// contradict it. Only then is it enough to apply the next change incrementally.
	synced bool
	// remember holds the conntrack timeout policy for the routing mesh's connections, if the kernel supports
	// it. Support is tested only once.
	remember []netkit.Timeouts
	tried    bool

	sleepers *sleepers

	forget    func(stale) error // deletes stale conntrack entries; it is the flush method, except in tests
	conntrack *netkit.Conntrack // nil until it is first needed
}

// Config configures a Plane.
type Config struct {
	Family netkit.Family
	// Takes selects the published ports that the plane serves. The plane always serves all virtual IPs.
	Takes func(lb.Port) bool
	// Hold provides the nftables expressions that hold a packet in a kernel queue, as returned by
	// netkit.HoldRule. It is nil if the kernel cannot queue packets.
	Hold netkit.Hold
	// Ask requests a task for a service that is scaled to zero.
	Ask func(service string)
	Log *zap.Logger
}

// New returns a Plane. It does not change the kernel until Apply is called.
func New(c Config) *Plane {
	p := &Plane{
		log:      c.Log,
		family:   c.Family,
		table:    netkit.NewTable(c.Family, tableName, c.Log),
		takes:    portsOf(c.Family, c.Takes),
		sleepers: newSleepers(c),
		used:     newStart(),
	}
	p.forget = p.flush
	return p
}

// portsOf narrows a port filter to one IP version. It excludes ports that are published only on an address of
// the other IP version, or whose backends use the other IP version.
func portsOf(f netkit.Family, takes func(lb.Port) bool) func(lb.Port) bool {
	return func(p lb.Port) bool {
		return takes(p) && !p.ToIPv4 && (!p.HostIP.IsValid() || netkit.FamilyOf(p.HostIP) == f)
	}
}

// Apply implements lb.Plane.
func (p *Plane) Apply(_ context.Context, c lb.Change) error {
	p.used.begin()
	p.mu.Lock()
	defer p.mu.Unlock()
	old, now := c.Old.WithPorts(p.takes), c.New.WithPorts(p.takes)
	var (
		s   stale
		err error
	)
	synced := p.synced
	last := c
	// Drop the change's lists of old and new entries to save memory, because in the first change they are a
	// second copy of the whole load balancer table.
	last.Old, last.New = lb.Table{}, lb.Table{}
	p.last, p.synced = &last, false
	if synced {
		s = staleness(old, now).except(c.Table)
		s.dead, s.unlisted = c.Ended, c.Unlisted
	} else {
		s = p.allStale() // Stale entries may be left over from the daemon's previous run or from a failed change.
	}
	asleep := sleeping(now)
	if !synced {
		asleep = sleeping(c.Table.WithPorts(p.takes))
	}
	p.sleepers.setSubnets(c.Table.Subnets)
	p.sleepers.add(asleep)
	if synced && patchable(c) {
		err = p.patch(old, now, c.Table)
	} else {
		err = p.load(c.Table)
	}
	if err != nil {
		return err
	}
	if synced {
		awake := sleeping(old)
		maps.DeleteFunc(awake, func(to destination, _ *lb.Sleeper) bool { return asleep[to] != nil })
		p.sleepers.wake(awake)
	} else {
		p.sleepers.replace(asleep)
	}
	if err := p.forget(s); err != nil {
		return err
	}
	p.synced = true
	return nil
}

// load makes the kernel's nftables table match the load balancer table t, for the ports that this data plane
// serves, regardless of the previous content.
func (p *Plane) load(t lb.Table) error {
	if !p.tried {
		p.detectResetTimeouts()
	}
	r := ruleset(p.family, t.WithPorts(p.takes), p.remember)
	r.Again = p.sets(t)
	if err := p.table.Set(r); err != nil {
		return fmt.Errorf("set routing mesh: %w", err)
	}
	return nil
}

// sets returns a function that computes the nftables sets for t on demand. Storing their elements would take
// nearly five times the memory of t, which the mesh keeps anyway, and a small change does not need them.
func (p *Plane) sets(t lb.Table) func() []netkit.Set {
	return func() []netkit.Set { return ruleset(p.family, t.WithPorts(p.takes), nil).Sets }
}

// allStale selects the tracked connections that contradict the last applied table, regardless of what the
// table was before.
func (p *Plane) allStale() stale {
	return allStale(p.last.Table.WithPorts(p.takes), p.last.Living(), p.last.Ingress())
}

// detectResetTimeouts tests whether the kernel can be configured to drop a connection's conntrack entry as soon as the
// connection is reset.
func (p *Plane) detectResetTimeouts() {
	p.tried = true
	timeouts, err := netkit.ForgetResets()
	if err != nil {
		p.log.Warn("cannot shorten the kernel's timeout for reset connections; a client that reuses its port within ten seconds may reach a stopped task",
			zap.NamedError("why", err))
		return
	}
	p.remember = []netkit.Timeouts{timeouts}
}

// flushStale deletes the tracked connections that contradict the load balancer table. It is needed after the
// nftables table was missing or modified for some time.
func (p *Plane) flushStale() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.last == nil {
		return nil
	}
	return p.forget(p.allStale())
}

// Run keeps the kernel's nftables table intact until ctx is canceled. It verifies and restores the table
// immediately when another program changes the firewall, and also periodically.
func (p *Plane) Run(ctx context.Context) error {
	if !p.used.wait(ctx) {
		return nil
	}
	return netkit.OnFirewallChange(ctx, p.log, verifyEvery, func() {
		repaired, err := p.table.Verify()
		if err != nil {
			p.log.Error("cannot verify the routing mesh", zap.Error(err))
		} else if repaired {
			p.log.Warn("the routing mesh's firewall table was changed by another program; restored")
			if err := p.flushStale(); err != nil {
				p.log.Error("cannot remove the connections that were tracked while the routing mesh's table was missing; "+
					"some may reach the wrong task", zap.Error(err))
			}
		}
		p.mu.Lock()
		p.sleepers.restore()
		p.mu.Unlock()
	})
}

// Clear removes the routing mesh's rules from the kernel. Open connections keep working.
func (p *Plane) Clear(context.Context) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.last, p.synced = nil, false
	if p.conntrack != nil {
		p.conntrack.Close()
		p.conntrack = nil
	}
	return errors.Join(p.sleepers.clear(), p.table.Clear())
}

// Differs describes how the kernel's nftables table differs from what was applied, or returns "". It does not
// repair the table. Run does that.
func (p *Plane) Differs() (string, error) {
	if found, err := p.table.Differs(); found != "" || err != nil {
		return found, err
	}
	return p.sleepers.table.Differs()
}

// start is a one-time signal that a data plane has begun to be used. Until then, a plane for an IP version
// that the cluster does not use consumes no resources.
type start struct {
	begin func()
	begun <-chan struct{}
}

func newStart() start {
	c := make(chan struct{})
	return start{sync.OnceFunc(func() { close(c) }), c}
}

// wait blocks until the start signal is given. It returns false if ctx is canceled first.
func (s start) wait(ctx context.Context) bool {
	select {
	case <-s.begun:
		return true
	case <-ctx.Done():
		return false
	}
}

// patchMax limits an incremental update to an eighth of the load balancer table. For larger changes,
// comparing the whole tables is just as fast.
const patchMax = 8

// patchable reports whether a change can be applied incrementally, which requires that it is small and
// affects only services. Shared networks have their own nftables chains, which cannot be updated
// incrementally.
func patchable(c lb.Change) bool {
	old, now := c.Old, c.New
	return old.NodeAddr == now.NodeAddr && slices.Equal(old.Peers, now.Peers) && slices.Equal(old.Subnets, now.Subnets) &&
		len(old.SharedNetworks)+len(now.SharedNetworks) == 0 &&
		(services(old)+services(now))*patchMax <= services(c.Table)
}

func services(t lb.Table) int { return len(t.Ports) + len(t.VIPs) + len(t.Hairpins) }

// patch replaces the nftables set elements of the changed services. all is the complete new load balancer table.
func (p *Plane) patch(old, now, all lb.Table) error {
	del, add := contentOf(old), contentOf(now)
	change := netkit.Patch{Del: del.elements, Add: add.elements, Chains: add.chains(p.family, p.remember), Again: p.sets(all)}
	if err := p.table.Patch(change); err != nil {
		return fmt.Errorf("change routing mesh: %w", err)
	}
	return nil
}
