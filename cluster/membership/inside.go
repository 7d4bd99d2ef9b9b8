package membership

import (
	"net/netip"
	"slices"

	"go.uber.org/zap"

	"shoal/internal/api"
)

// Move asks a node of a cluster that has got a WireGuard network to use its address there.
type Move struct {
	NodeID   string
	Underlay api.Underlay
	Addr     netip.Addr
}

// outer returns the node's Underlay. For one that is not in such a network yet, it has the address that
// the node advertises.
func (id Identity) outer() Underlay {
	if id.Underlay.On() {
		return id.Underlay
	}
	at, _ := netip.ParseAddrPort(id.AdvertiseAddr) // validated when it was loaded
	return Underlay{Outer: at, OuterLocal: id.On.Advertise != ""}
}

// movedInside returns the identity of a node that has followed a Move. It listens on all its addresses, as it
// has one more.
func (id Identity) movedInside(m Move) Identity {
	id.Underlay = id.outer()
	id.Underlay.Underlay = m.Underlay
	id.ListenAddr, id.On = netip.AddrPortFrom(netip.IPv4Unspecified(), id.Port()).String(), interfaces{}
	id = id.inside(m.Addr)
	id.Managers = slices.Clone(id.Managers)
	for i := range id.Managers {
		if id.Managers[i].NodeID == id.NodeID {
			id.Managers[i].Addr = id.AdvertiseAddr
		}
	}
	return id
}

// moveInside restarts the member at its address inside. Containers and the mesh are not affected. After an
// error, the next start decides from the files.
func (l *nodeLoop) moveInside(m Move) error {
	cur, _ := l.Current()
	if cur == nil {
		return nil
	}
	if id := cur.Parts().Record.Get(); id.NodeID != m.NodeID || id.Underlay.On() {
		return nil
	}
	if err := cur.Parts().Record.Change(func(*Identity) {}); err != nil { // a full disk must not stop the node
		l.log.Error("cannot move to the WireGuard network; retrying with the next state", zap.Error(err))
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
