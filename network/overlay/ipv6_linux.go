package overlay

import (
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/vishvananda/netlink"

	"github.com/shoal-cluster/shoal/network/netkit"
)

// ipv6Overlay is the IPv6 part of the overlay. If no network has IPv6, none of its configuration exists in the kernel.
type ipv6Overlay struct {
	tables
	// senders is the nftables table in which package plugin validates the IPv6 source addresses of
	// containers. This package only checks whether the table exists.
	senders *netkit.Table
	host    hostOnly
	// unused is true if the kernel has no IPv6 overlay configuration, except possibly the nftables table that
	// limits IPv6 forwarding to container traffic.
	unused bool
	// guards is true if the last call to converge set up the IPv6 firewall.
	guards bool
	// known is true while the IPv6 firewall is set up for a state that has IPv6 networks.
	known atomic.Bool
}

// exists reports whether the kernel may have any IPv6 overlay configuration. Checking the firewall table is
// enough, because it is created first and removed last.
func (t *ipv6Overlay) exists() (bool, error) {
	if t.unused || !netkit.HasIPv6() {
		return false, nil
	}
	return t.table.Exists()
}

// allowed removes the IPv6 networks from a state if the host's administrator has disabled IPv6.
func allowed(s State) (_ State, changed bool) {
	if len(s.IPv6) == 0 || !netkit.IPv6Disabled() {
		return s, false
	}
	s.IPv6 = nil
	return s, true
}

// converge sets up the IPv6 firewall and local routes, or removes them if they are not needed. It reports
// whether containers use IPv6.
func (t *ipv6Overlay) converge(s State, bridges []string) (used bool, err error) {
	used, t.guards = len(s.IPv6) > 0, false
	outer := s.Tunnel.overIPv6() // A tunnel over IPv6 needs the IPv6 firewall to protect its port.
	if !used {
		if err := t.host.set(bridges, false); err != nil {
			return false, err
		}
		t.known.Store(false)
		if there, err := t.exists(); !there && !outer {
			t.unused = err == nil
			return false, err
		}
		// Containers on a network that was just removed may still have their IPv6 addresses.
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
	// The DNS server listens on the gateway address, so the address must exist even before the first
	// container has an interface.
	if err := netkit.AddGateway6(lo); err != nil {
		return true, err
	}
	return true, addLocalRoutes(netkit.IPv6, six.held())
}

// verify repairs changes that other programs made to the IPv6 tables.
func (t *ipv6Overlay) verify() (repaired bool, err error) {
	repaired, err = t.host.table.Verify()
	if err != nil || t.unused {
		return repaired, err
	}
	more, err := t.tables.verify()
	return repaired || more, err
}

// differs lists the IPv6 nftables tables that do not match the desired state.
func (t *ipv6Overlay) differs() (out []string, err error) {
	if !t.unused {
		if out, err = t.tables.differs(); err != nil {
			return nil, err
		}
	}
	text, err := t.host.table.Differs()
	return nonEmpty(out, text), err
}

// restrict applies the client restrictions of tasks to their IPv6 addresses.
func (t *ipv6Overlay) restrict(r Restricted) error {
	if netkit.IPv6Disabled() {
		r.Ingress = Ingress{} // The kernel may not even have IPv6 tables.
	}
	if r.isEmpty() {
		if there, err := t.exists(); !there {
			return err
		}
	}
	return t.clients.set(r)
}

// dropUntilConfigured blocks containers' IPv6 packets until the firewall is configured, as for IPv4. A later
// state without IPv6 removes the firewall again.
func (t *ipv6Overlay) dropUntilConfigured() error {
	err := t.tables.dropUntilConfigured()
	t.unused = false
	return err
}

// clear removes the IPv6 overlay configuration. It does not touch the configuration that is removed together
// with the tunnels, or IPv6 forwarding and the table that limits it.
func (t *ipv6Overlay) clear() error {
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
