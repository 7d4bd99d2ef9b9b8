package nft

import (
	"context"
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/lb"
	"github.com/shoal-cluster/shoal/network/netkit"
)

// Meter counts the traffic on the published ports that the kernel serves. It uses a separate nftables table,
// so that neither a change of the routing mesh's rules nor a daemon restart resets the counters. Meter is a
// data plane of the mesh that forwards nothing, and its Apply never fails.
type Meter struct {
	log    *zap.Logger
	family netkit.Family
	table  *netkit.Table
	takes  func(lb.Port) bool

	used   start       // triggered by the first call to Apply
	synced atomic.Bool // whether the kernel has counters for the ports of the last change

	mu  sync.Mutex // serializes Apply and Clear
	can *bool      // whether the kernel supports the counters; nil until that has been tested
}

// NewMeter returns a Meter for the ports that the takes function selects. It does not change the kernel until
// Apply is called.
func NewMeter(f netkit.Family, log *zap.Logger, takes func(lb.Port) bool) *Meter {
	return &Meter{log: log, family: f, table: netkit.NewTable(f, meterTable, log), takes: portsOf(f, takes), used: newStart()}
}

// Apply implements lb.Plane.
func (m *Meter) Apply(_ context.Context, c lb.Change) error {
	m.used.begin()
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.usable() {
		return nil
	}
	var err error
	if m.synced.Load() && c.Old.NodeAddr == c.New.NodeAddr && slices.Equal(c.Old.Subnets, c.New.Subnets) {
		// A port that stays published keeps its counters, even if its tasks or its host IP address change.
		counted := m.counted(c)
		err = m.table.Patch(netkit.Patch{
			Del: meterElements(c.Old.WithPorts(counted)), Add: meterElements(c.New.WithPorts(counted)),
		})
	} else {
		err = m.table.Set(meterRuleset(m.family, c.Table.WithPorts(m.takes)))
	}
	m.synced.Store(err == nil)
	if err != nil {
		m.log.Error("cannot count the connections of published ports; retrying at the next change", zap.Error(err))
	}
	return nil
}

// counted returns a filter for the ports whose counters a change affects. It excludes a port that remains
// published on another IP address of the host.
func (m *Meter) counted(c lb.Change) func(lb.Port) bool {
	id := func(p lb.Port) lb.PortID { return lb.PortID{Protocol: p.Protocol, Published: p.Published} }
	bound := func(p lb.Port) bool { return p.HostIP.IsValid() }
	if !slices.ContainsFunc(c.Old.Ports, bound) && !slices.ContainsFunc(c.New.Ports, bound) {
		return m.takes
	}
	fresh, stays := map[lb.PortID]map[netip.Addr]bool{}, map[lb.PortID]bool{}
	for _, p := range c.New.Ports {
		if fresh[id(p)] == nil {
			fresh[id(p)] = map[netip.Addr]bool{}
		}
		fresh[id(p)][p.HostIP] = true
	}
	for _, p := range c.Table.Ports {
		stays[id(p)] = stays[id(p)] || m.takes(p) && !fresh[id(p)][p.HostIP]
	}
	return func(p lb.Port) bool { return m.takes(p) && !stays[id(p)] }
}

// usable reports whether the kernel supports the nftables counters that the Meter needs.
func (m *Meter) usable() bool {
	if m.can == nil {
		err := netkit.CanCount()
		m.can = new(err == nil)
		if err != nil {
			m.log.Warn("metrics for connections through published ports are not available: "+
				"the kernel cannot count them (requires Linux 5.7 or later)", zap.Error(err))
		}
	}
	return *m.can
}

// Traffic implements lb.Counter. It does not block changes to the table, because with thousands of ports,
// reading the counters takes longer than a change.
func (m *Meter) Traffic() (map[lb.PortID]lb.Traffic, error) {
	if !m.synced.Load() {
		return nil, nil
	}
	var sets []string
	for _, what := range counted {
		for _, protocol := range metered {
			sets = append(sets, counterSet(what, protocol))
		}
	}
	found, err := m.table.Counts(sets...)
	if err != nil {
		return nil, fmt.Errorf("count connections of published ports: %w", err)
	}
	out := map[lb.PortID]lb.Traffic{}
	for _, what := range counted {
		for _, protocol := range metered {
			for key, n := range found[counterSet(what, protocol)] {
				if len(key) < 2 {
					continue // Another program has replaced this set. Run restores shoal's own set.
				}
				id := lb.PortID{Protocol: protocol, Published: binary.BigEndian.Uint16([]byte(key))}
				t := out[id]
				read(&t, what, n)
				out[id] = t
			}
		}
	}
	return out, nil
}

// Run restores the nftables table with the counters if another program changes it, until ctx is canceled. The
// counters then restart at zero.
func (m *Meter) Run(ctx context.Context) error {
	if !m.used.wait(ctx) {
		return nil
	}
	return netkit.OnFirewallChange(ctx, m.log, verifyEvery, func() {
		repaired, err := m.table.Verify()
		if err != nil {
			m.log.Error("cannot verify the counters of published ports", zap.Error(err))
		} else if repaired {
			m.log.Warn("the firewall table that counts connections was changed by another program; restored")
		}
	})
}

// Clear removes the counters.
func (m *Meter) Clear(context.Context) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.synced.Store(false)
	return m.table.Clear()
}

// Differs implements lb.Plane. It always returns "", because missing counters do not mean that the routing
// mesh is broken.
func (*Meter) Differs() (string, error) { return "", nil }
