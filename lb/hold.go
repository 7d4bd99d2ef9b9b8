package lb

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// A published TCP port that has lost its last task holds new connections while a replacement is on its way. The data
// planes do that as for a service that is scaled to zero. The managers' state has no deadlines, so the mesh keeps them.

const (
	// StartTime is how long a service may be starting before its clients are no longer held. Nodes wait the same
	// time for a task to listen on its port.
	StartTime = 5 * time.Minute
	// DecideTime is how long the managers may take to start a replacement for a task that no longer serves.
	DecideTime = 3 * time.Second
)

// portRecovery returns the value of Port.Recovery. A port does not wait for a silent node, because a load balancer should
// try another node or site at once.
func portRecovery(e *api.Endpoint, p api.Port) api.Recovery {
	if p.Protocol != "tcp" || e.Recovery == api.RecoveryNodeSilent {
		return api.RecoveryNone
	}
	return e.Recovery
}

// heldPort identifies a TCP port.
type heldPort struct {
	published uint16
	hostIP    netip.Addr
}

// hold says why and how long a port holds connections.
type hold struct {
	recovery api.Recovery
	until    time.Time
}

// nextHolds returns the ports of a new table that hold connections, given the previous table and its holds.
func nextHolds(old, next Table, was map[heldPort]hold, now time.Time) map[heldPort]hold {
	holds := map[heldPort]hold{}
	for _, p := range next.Ports {
		if p.Recovery == api.RecoveryNone || len(p.Backends) > 0 {
			continue
		}
		key := heldPort{p.Published, p.HostIP}
		i, existed := slices.BinarySearchFunc(old.Ports, p, comparePorts)
		hadTasks := existed && len(old.Ports[i].Backends) > 0
		switch {
		case !hadTasks && !now.Before(was[key].until):
		case p.Recovery == was[key].recovery:
			holds[key] = was[key]
		case p.Recovery == api.RecoveryStarting:
			holds[key] = hold{p.Recovery, now.Add(StartTime)}
		default:
			holds[key] = hold{p.Recovery, now.Add(DecideTime)}
		}
	}
	return holds
}

// withHolds returns the table with Port.Held set for the given ports.
func (t Table) withHolds(holds map[heldPort]hold) Table {
	if len(holds) == 0 {
		return t
	}
	t.Ports = slices.Clone(t.Ports)
	for i, p := range t.Ports {
		_, found := holds[heldPort{p.Published, p.HostIP}]
		t.Ports[i].Held = found && p.Protocol == "tcp"
	}
	return t
}

// scheduleExpiry sets the timer for the first hold that expires, if there is one. The caller must hold m.mu.
func (m *Mesh) scheduleExpiry() {
	if m.expiry != nil {
		m.expiry.Stop()
	}
	var ends []time.Time
	for _, s := range m.served {
		for _, h := range s.holds {
			ends = append(ends, h.until)
		}
	}
	if len(ends) > 0 {
		m.expiry = time.AfterFunc(time.Until(slices.MinFunc(ends, time.Time.Compare)), m.expireHolds)
	}
}

// expireHolds makes the ports whose tasks have not come in time refuse connections.
func (m *Mesh) expireHolds() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.state != nil {
		// After an error, a data plane loads its whole table at the next change, and reports a lasting error then.
		_ = m.apply(context.Background(), m.state, m.muted)
	}
}
