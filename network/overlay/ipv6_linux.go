package overlay

import (
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/vishvananda/netlink"

	"shoal/network/netkit"
)

// twin is the part of the overlay that only networks with IPv6 need. Without any, nothing of it exists.
type twin struct {
	tables
	senders *netkit.Table // of package plugin; only asked for
	host    hostOnly
	unused  bool // nothing of it is in the kernel, except for host
	// guards is set if the last converge has set the firewall.
	guards bool
	// known is set while the firewall is there for a state with IPv6.
	known atomic.Bool
}

// exists reports whether anything of it may be in the kernel: the firewall comes first, and goes last.
func (t *twin) exists() (bool, error) {
	if t.unused || !netkit.HasIPv6() {
		return false, nil
	}
	return t.table.Exists()
}

// allowed returns a state without IPv6 if the host's administrator has turned that off.
func allowed(s State) (_ State, changed bool) {
	if len(s.IPv6) == 0 || !netkit.IPv6Disabled() {
		return s, false
	}
	s.IPv6 = nil
	return s, true
}

// converge sets the firewall and the local routes for IPv6, or removes all of it. It returns whether
// containers use IPv6.
func (t *twin) converge(s State, bridges []string) (used bool, err error) {
	used, t.guards = len(s.IPv6) > 0, false
	outer := s.Tunnel.overIPv6() // the firewall protects the tunnel's port
	if !used {
		if err := t.host.set(bridges, false); err != nil {
			return false, err
		}
		t.known.Store(false)
		if there, err := t.exists(); !there && !outer {
			t.unused = err == nil
			return false, err
		}
		// Containers on a network that was just removed still have their addresses.
		if used, err = t.senders.Exists(); err != nil {
			return false, err
		}
		if !used && !outer {
			return false, t.clear()
		}
	}
	t.unused = false
	six := s.ipv6()
	if err := t.set(six, bridges); err != nil {
		return used, err
	}
	t.guards = true
	t.known.Store(len(s.IPv6) > 0)
	if !used || netkit.IPv6Disabled() {
		return false, nil
	}
	if err := t.host.set(bridges, true); err != nil {
		return true, err
	}
	lo, err := netlink.LinkByName("lo")
	if err != nil {
		return true, fmt.Errorf("find loopback: %w", err)
	}
	// The DNS server listens there, also before the first container has an interface.
	if err := netkit.AddGateway6(lo); err != nil {
		return true, err
	}
	return true, addLocalRoutes(netkit.IPv6, six.held())
}

// verify repairs what others changed.
func (t *twin) verify() (repaired bool, err error) {
	repaired, err = t.host.table.Verify()
	if err != nil || t.unused {
		return repaired, err
	}
	more, err := t.tables.verify()
	return repaired || more, err
}

// differs lists the tables that are not as they were set.
func (t *twin) differs() (out []string, err error) {
	if !t.unused {
		if out, err = t.tables.differs(); err != nil {
			return nil, err
		}
	}
	text, err := t.host.table.Differs()
	return nonEmpty(out, text), err
}

// restrict sets whom tasks accept by their IPv6 addresses.
func (t *twin) restrict(r Restricted) error {
	if len(r.Groups) == 0 {
		if there, err := t.exists(); !there {
			return err
		}
	}
	return t.clients.set(r)
}

// dropUntilConfigured is the same as for IPv4, but a later state without IPv6 removes the firewall.
func (t *twin) dropUntilConfigured() error {
	err := t.tables.dropUntilConfigured()
	t.unused = false
	return err
}

// clear removes everything, except for what went with the tunnels, and for forwarding with its limits.
func (t *twin) clear() error {
	t.known.Store(false)
	if there, err := t.exists(); !there {
		return err
	}
	lo, err := netlink.LinkByName("lo")
	if err == nil {
		err = netkit.RemoveGateway6(lo)
	}
	err = errors.Join(err, addLocalRoutes(netkit.IPv6, nil), setRules(netkit.IPv6, nil))
	if err == nil {
		err = t.tables.clear()
	}
	t.unused = err == nil
	return err
}
