package nft

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"go.uber.org/zap"

	"shoal/lb"
	"shoal/network/netkit"
)

// verifyEvery is how often the whole table is read back without an event.
const verifyEvery = time.Minute

// Plane serves the mesh from the kernel.
type Plane struct {
	log    *zap.Logger
	family netkit.Family
	table  *netkit.Table
	takes  func(lb.Port) bool

	used start // with the first Apply

	mu   sync.Mutex // orders Apply, Clear and what Run repairs
	last *lb.Change // nil when nothing is served
	// synced reports whether the kernel has what last requires, and connection tracking
	// nothing that contradicts it: then it is enough to apply the next change.
	synced bool
	// remember has the timeouts of the mesh's connections, if the kernel supports them,
	// which is tried once.
	remember []netkit.Timeouts
	tried    bool

	sleepers *sleepers

	forget    func(stale) error // flush; replaced in tests
	conntrack *netkit.Conntrack // nil until needed
}

// Config configures a Plane.
type Config struct {
	Family netkit.Family
	// Takes selects the published ports that the plane serves. It always serves all virtual
	// addresses.
	Takes func(lb.Port) bool
	// Hold is what netkit.HoldRule returned; nil if the kernel cannot hold packets.
	Hold netkit.Hold
	// Ask requests a task of a service without any.
	Ask func(service string)
	Log *zap.Logger
}

// New returns a plane. The kernel is not touched before Apply.
func New(c Config) *Plane {
	p := &Plane{log: c.Log, family: c.Family, table: netkit.NewTable(c.Family, tableName, c.Log), takes: portsOf(c.Family, c.Takes), sleepers: newSleepers(c), used: newStart()}
	p.forget = p.flush
	return p
}

// portsOf leaves out the ports that are open on an address of the other family only.
func portsOf(f netkit.Family, takes func(lb.Port) bool) func(lb.Port) bool {
	return func(p lb.Port) bool {
		return takes(p) && (!p.HostIP.IsValid() || netkit.FamilyOf(p.HostIP) == f)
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
	last.Old, last.New = lb.Table{}, lb.Table{} // at first, a second copy of the table
	p.last, p.synced = &last, false
	if synced {
		s = staleness(old, now).except(c.Table)
		s.dead, s.unlisted = c.Ended, c.Unlisted
	} else {
		s = p.allStale() // left by the daemon's last run, or by a failed change
	}
	asleep := sleeping(now)
	if !synced {
		asleep = sleeping(c.Table.WithPorts(p.takes))
	}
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

// load makes the kernel's table equal to its share of t, whatever it was before.
func (p *Plane) load(t lb.Table) error {
	if !p.tried {
		p.try()
	}
	r := ruleset(p.family, t.WithPorts(p.takes), p.remember)
	r.Again = p.sets(t)
	if err := p.table.Set(r); err != nil {
		return fmt.Errorf("set routing mesh: %w", err)
	}
	return nil
}

// sets returns a function that computes the kernel's sets for t. Their elements would take nearly
// five times the memory of t, which the mesh keeps anyway, and a small change needs none of them.
func (p *Plane) sets(t lb.Table) func() []netkit.Set {
	return func() []netkit.Set { return ruleset(p.family, t.WithPorts(p.takes), nil).Sets }
}

// allStale selects the tracked connections that contradict the last table, whatever was
// there before.
func (p *Plane) allStale() stale {
	return allStale(p.last.Table.WithPorts(p.takes), p.last.Living(), p.last.Ingress())
}

// try tests whether the kernel can forget connections with their reset.
func (p *Plane) try() {
	p.tried = true
	timeouts, err := netkit.ForgetResets()
	if err != nil {
		p.log.Warn("cannot shorten the kernel's timeout for reset connections; a client that reuses its port within ten seconds may reach a stopped task",
			zap.NamedError("why", err))
		return
	}
	p.remember = []netkit.Timeouts{timeouts}
}

// flushStale deletes tracked connections that contradict the table, after a time in which
// it was missing or changed.
func (p *Plane) flushStale() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.last == nil {
		return nil
	}
	return p.forget(p.allStale())
}

// Run restores the kernel's table until ctx ends: at once when another program changed the
// firewall, and periodically.
func (p *Plane) Run(ctx context.Context) error {
	if !p.used.wait(ctx) {
		return nil
	}
	return netkit.OnFirewallChange(ctx, p.log, verifyEvery, func() {
		repaired, err := p.table.Verify()
		if err != nil {
			p.log.Error("cannot verify the routing mesh", zap.Error(err))
		} else if repaired {
			p.log.Warn("the routing mesh's firewall table was changed from outside; restored")
			if err := p.flushStale(); err != nil {
				p.log.Error("cannot remove connections from the time without the table; some may reach the wrong task", zap.Error(err))
			}
		}
		p.mu.Lock()
		p.sleepers.restore()
		p.mu.Unlock()
	})
}

// Clear removes the mesh from the kernel. Open connections continue.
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

// Differs returns how the kernel's table differs from what was set, or "". It repairs
// nothing: Run does.
func (p *Plane) Differs() (string, error) {
	if found, err := p.table.Differs(); found != "" || err != nil {
		return found, err
	}
	return p.sleepers.table.Differs()
}
