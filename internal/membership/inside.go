package membership

import (
	"net/netip"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Move asks a node to switch to its address in the WireGuard network, after such a network has been added to
// an existing cluster.
type Move struct {
	NodeID   string
	Underlay api.Underlay
	Addr     netip.Addr
}

// outer returns the node's WireGuard network settings. If the node is not in a WireGuard network yet, the
// result has the node's advertised address as its external address.
func (id Identity) outer() Underlay {
	if id.Underlay.On() {
		return id.Underlay
	}
	at, _ := netip.ParseAddrPort(id.AdvertiseAddr) // The address was validated when the identity was loaded.
	return Underlay{Outer: at, OuterLocal: id.On.Advertise != ""}
}

// movedInside returns the node's identity after it has moved into the WireGuard network. The node then
// listens on all IP addresses, because it has an additional address in that network.
func (id Identity) movedInside(m Move) Identity {
	id.Underlay = id.outer()
	id.Underlay.Underlay = m.Underlay
	id.ListenAddr, id.On = netip.AddrPortFrom(netip.IPv4Unspecified(), id.Port()).String(), interfaces{}
	return id.inside(m.Addr).withOwnManagerAddr()
}

// moveInside restarts the cluster member with its address in the WireGuard network. Containers and the
// routing mesh are not affected. After an error, the next daemon start recovers from the files in the data
// directory.
func (l *nodeLoop) moveInside(m Move) error {
	cur, _ := l.Current()
	if cur == nil {
		return nil
	}
	if id := cur.Parts().Record.Get(); id.NodeID != m.NodeID || id.Underlay.On() {
		return nil
	}
	// Check that the node's identity file can be written before restarting the node, because a full disk must
	// not leave the node stopped.
	if err := cur.Parts().Record.Change(func(*Identity) {}); err != nil {
		l.log.Error("cannot move to the WireGuard network; retrying at the next state update from the managers", zap.Error(err))
		return nil
	}
	old := l.pause(true)
	id, plan := old.Parts().Record.Get().movedInside(m), old.Parts().Plan
	if err := id.save(l.dir); err != nil {
		return err
	}
	l.log.Info("moving to the WireGuard network", zap.String("addr", id.AdvertiseAddr))
	plan.New = false
	_, err := l.resumeAs(id, plan)
	return err
}
