package lb

import (
	"context"
	"errors"
	"maps"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// served holds the routing mesh state of a node for one IP version, IPv4 or IPv6.
type served struct {
	ipv6    bool
	compile func(*api.NodeState, map[string]bool) Table
	planes  []Plane
	// carries reports whether an encrypted or unencrypted overlay tunnel supports IPv6. If it is nil, all tunnels do.
	carries func(encrypted bool) bool

	used  atomic.Bool    // true once a load balancing table has been applied to the data planes (kernel rules or userspace proxy)
	ended bool           // the data planes are cleared, including anything left from the daemon's previous run
	state *api.NodeState // the latest node state from the managers; nil if the routing mesh serves nothing
	muted map[string]bool
	cut   map[string]bool // the IDs of the networks on which tasks of other nodes are unreachable over this IP version
	// services is the table compiled from the node state. table is the table that is actually served, which
	// also includes the published ports of standalone containers.
	services, table Table
	holds           map[heldPort]hold
}

func (s *served) apply(ctx context.Context, state *api.NodeState, muted map[string]bool, containers map[netip.Addr][]api.Port) error {
	v := version{}
	if s.ipv6 {
		if !hasIPv6(state) {
			return s.end(ctx)
		}
		v = ipv6Version(state, s.cutOff(state))
	}
	same := maps.Equal(s.cut, v.cut)
	s.cut = v.cut
	services := s.next(state, muted, same)
	s.holds = nextHolds(s.services, services, s.holds, time.Now())
	table := services.withHolds(s.holds).withContainers(withOneOffs(containers, state), v)
	c := changeOf(s.table, table)
	c.state, c.version = state, v
	if s.state != nil {
		if s.ipv6 {
			v.networks = s.state.Networks
		}
		c.Ended, c.Unlisted = v.endedAddrs(s.state, state)
	}
	s.used.Store(true)
	s.ended, s.state, s.muted, s.services, s.table = false, state, muted, services, table
	var errs []error
	for _, p := range s.planes {
		errs = append(errs, p.Apply(ctx, c))
	}
	return errors.Join(errs...)
}

// cutOff returns the IDs of the networks whose overlay tunnel does not support IPv6.
func (s *served) cutOff(state *api.NodeState) map[string]bool {
	if s.carries == nil {
		return nil
	}
	return state.CutOffFromIPv6(s.carries)
}

// next compiles the table for a new node state. If only some services have changed since the last state, and
// the set of networks without IPv6 tunnels is the same, it recompiles only the changed services.
func (s *served) next(state *api.NodeState, muted map[string]bool, same bool) Table {
	if same && s.state != nil && !s.services.Contested && maps.Equal(s.muted, muted) {
		if before, after, ok := changedServices(s.state, state); ok {
			if t, ok := s.services.replace(s.compile(before, muted), s.compile(after, muted)); ok {
				return t
			}
		}
	}
	return s.compile(state, muted)
}

// end clears the data planes, unless they have already been cleared.
func (s *served) end(ctx context.Context) error {
	if s.ended {
		return nil
	}
	err := s.clear(ctx)
	s.ended = err == nil
	return err
}

func (s *served) clear(ctx context.Context) error {
	s.used.Store(false)
	s.state, s.muted, s.services, s.table = nil, nil, Table{}, Table{}
	s.holds = nil
	var errs []error
	for _, p := range s.planes {
		errs = append(errs, p.Clear(ctx))
	}
	return errors.Join(errs...)
}

// endedAddrs returns the IP addresses of containers that have stopped since the old state, and the addresses
// of containers that are no longer listed but may still be running. See Change.
func (v version) endedAddrs(old, now *api.NodeState) (ended, unlisted map[netip.Addr]bool) {
	ended, unlisted = map[netip.Addr]bool{}, map[netip.Addr]bool{}
	for id, r := range old.Remotes {
		if now.Remotes[id] != nil {
			continue
		}
		for _, at := range r.Networks {
			if n := old.Networks[at.NetworkID]; n != nil && n.Spec.Ingress {
				v.addAddrs(unlisted, []api.Attachment{at})
			} else {
				v.addAddrs(ended, []api.Attachment{at})
			}
		}
	}
	for id, a := range old.Tasks {
		if b := now.Tasks[id]; !api.Terminal(a.Task.Status.State) && (b == nil || api.Terminal(b.Task.Status.State)) {
			v.addAddrs(ended, a.Task.Networks)
		}
	}
	return ended, unlisted
}

func (v version) addAddrs(to map[netip.Addr]bool, networks []api.Attachment) {
	for _, at := range networks {
		if a := v.addr(at); a.IsValid() {
			to[a] = true
		}
	}
}
