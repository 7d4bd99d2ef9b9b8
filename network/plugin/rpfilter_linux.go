package plugin

import (
	"errors"

	"github.com/vishvananda/netlink"

	"github.com/shoal-cluster/shoal/network/netkit"
)

// A container on several networks does not always receive a packet on the interface through which it would reply: the
// host's routes use all of its interfaces, and a client of a published port may be on another of its networks. Strict
// reverse path filtering, which containers inherit from hosts such as RHEL, would drop these packets. The host's
// firewall has already validated their source addresses.

// loosenFilters sets loose reverse path filtering on the interfaces of an endpoint's container, if it has several. The
// kernel uses the higher of the interface's value and the value for "all", so loose (2) overrides strict (1).
func (p *Plugin) loosenFilters(id string, e Endpoint) error {
	if _, done := p.loosened.Load(id); done {
		return nil
	}
	all := p.siblings(id, e)
	if len(all) == 0 {
		return nil
	}
	all[id] = e
	var errs []error
	for id, e := range all {
		if _, done := p.loosened.Load(id); done {
			continue
		}
		errs = append(errs, inContainer(id, e, func(link netlink.Link) error {
			err := netkit.Sysctl("2", "net", "ipv4", "conf", link.Attrs().Name, "rp_filter")
			if err == nil {
				p.loosened.Store(id, true)
			}
			return err
		}))
	}
	return errors.Join(errs...)
}
