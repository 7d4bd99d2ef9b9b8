package testbed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"os"
	"regexp"
	"slices"

	"github.com/vishvananda/netlink"
)

// SiteConfig describes a private network behind a NAT router.
type SiteConfig struct {
	Name   string       `json:"name"`
	NAT    NAT          `json:"nat"`
	Subnet netip.Prefix `json:"subnet"` // a /24; by default 192.168.1.0/24, as in most home networks
}

// siteState is the stored description of a site.
type siteState struct {
	SiteConfig
	Number int            `json:"number"` // the last byte of the site's public IP address
	Hosts  map[string]int `json:"hosts"`  // the last byte of each host's IP address, by host name
	Faults Faults         `json:"faults,omitzero"`
}

// Site is a private network whose hosts reach the rest of the testbed through NAT.
type Site struct {
	bed     *Bed
	state   *siteState
	routers []*Host // the router with the public IP address comes first
}

// validSite matches site names that are short enough to leave room for suffixes in interface names.
var validSite = regexp.MustCompile(`^[a-z][a-z0-9]{0,7}$`)

// AddSite creates a site and moves hosts to it. The IP address of the first host of every site ends in .11,
// so that the addresses of different sites collide.
func (b *Bed) AddSite(ctx context.Context, cfg SiteConfig, hosts ...*Host) (*Site, error) {
	cfg.Subnet = cmp.Or(cfg.Subnet, netip.MustParsePrefix("192.168.1.0/24")).Masked()
	switch {
	case !validSite.MatchString(cfg.Name):
		return nil, fmt.Errorf("site name %q: use a letter and up to 7 of a-z and 0-9", cfg.Name)
	case slices.ContainsFunc(b.all(), func(h *Host) bool { return h.Name == cfg.Name }):
		return nil, fmt.Errorf("site name %q: bed %s has a host or site of that name", cfg.Name, b.Name())
	case !slices.Contains(NATs(), cfg.NAT):
		return nil, fmt.Errorf("NAT %q: use one of %v", cfg.NAT, NATs())
	case !cfg.Subnet.Addr().Is4() || cfg.Subnet.Bits() != 24:
		return nil, fmt.Errorf("subnet %s: use an IPv4 /24", cfg.Subnet)
	}
	number, err := b.nextPublic()
	if err != nil {
		return nil, err
	}
	state := &siteState{SiteConfig: cfg, Number: number, Hosts: map[string]int{}}
	b.state.Sites = append(b.state.Sites, state)
	s := b.buildSite(state)
	for i := range s.routers {
		if err := s.makeRouter(ctx, i); err != nil {
			return nil, fmt.Errorf("make the router of %s: %w", cfg.Name, err)
		}
	}
	for _, h := range hosts {
		if err := h.MoveTo(s); err != nil {
			return nil, err
		}
	}
	return s, b.state.write()
}

// buildSite adds a site to the testbed's description, without changing anything in the kernel.
func (b *Bed) buildSite(state *siteState) *Site {
	s := &Site{bed: b, state: state}
	s.routers = []*Host{{bed: b, Name: state.Name, IP: b.state.address(state.Number)}}
	if state.NAT == CarrierGrade {
		s.routers = append(s.routers, &Host{bed: b, Name: state.Name + "-home", IP: nth(s.inside(0), firstHostNumber), behind: s.routers[0]})
	}
	for name, n := range state.Hosts {
		if h, err := b.Lookup(name); err == nil {
			h.IP, h.behind = nth(state.Subnet, n), s.home()
		}
	}
	b.sites = append(b.sites, s)
	return s
}

// nextPublic returns the last byte of a new public IP address for a site. Addresses are assigned in rotation,
// so that a former address stays unreachable.
func (b *Bed) nextPublic() (int, error) {
	const first, count = clientNumber + 1, machineNumber - clientNumber - 1
	for range count {
		n := first + b.state.Assigned%count
		b.state.Assigned++
		if !slices.ContainsFunc(b.state.Sites, func(s *siteState) bool { return s.Number == n }) {
			return n, nil
		}
	}
	return 0, fmt.Errorf("all %d public addresses of bed %s are in use", count, b.Name())
}

// Sites returns the testbed's sites.
func (b *Bed) Sites() []*Site { return b.sites }

// Site returns the site with the given name.
func (b *Bed) Site(name string) (*Site, error) {
	for _, s := range b.sites {
		if s.state.Name == name {
			return s, nil
		}
	}
	return nil, fmt.Errorf("bed %s has no site %q", b.Name(), name)
}

// Config returns the site's configuration.
func (s *Site) Config() SiteConfig { return s.state.SiteConfig }

// Router returns the router that has the site's public IP address. Its link is the uplink of the whole site:
// LinkDown cuts the site off while its LAN keeps working, and Slow and Traffic apply to all traffic that
// leaves or enters the site.
func (s *Site) Router() *Host { return s.routers[0] }

// home returns the router that the hosts are connected to.
func (s *Site) home() *Host { return s.routers[len(s.routers)-1] }

// inside returns the subnet behind the i-th router.
func (s *Site) inside(i int) netip.Prefix {
	if s.state.NAT == CarrierGrade && i == 0 {
		return netip.MustParsePrefix("100.64.0.0/24") // RFC 6598
	}
	return s.state.Subnet
}

func (s *Site) makeRouter(ctx context.Context, i int) error {
	r := s.routers[i]
	if err := os.MkdirAll(r.LogDir(), 0o755); err != nil {
		return err
	}
	if err := r.hold(); err != nil {
		return err
	}
	if err := r.makeGateway(s.inside(i)); err != nil {
		return err
	}
	if err := r.connect(); err != nil {
		return err
	}
	// A connection whose NAT mapping was lost must not get the mapping back with its next packet.
	if err := r.sysctl("netfilter/nf_conntrack_tcp_loose", "0"); err != nil {
		return err
	}
	return r.setTable(ctx, "nat", natRules(s.state.NAT, r.IP))
}

// MoveTo connects the host to a site, or to the public network if s is nil, and changes its IP address.
// Moving a host to its current site gives it another address there. The host's link must not have been slowed
// down with Slow.
func (h *Host) MoveTo(s *Site) error {
	if h.slow != nil {
		return fmt.Errorf("move %s: its link is slow", h.Name)
	}
	b, from := h.bed, h.upstream()
	h.behind, h.IP = nil, b.state.address(firstHostNumber+h.index)
	if h == b.client {
		h.IP = b.state.address(clientNumber)
	}
	n := firstHostNumber
	if s != nil {
		for slices.Contains(slices.Collect(maps.Values(s.state.Hosts)), n) {
			n++
		}
	}
	for _, other := range b.state.Sites {
		delete(other.Hosts, h.Name)
	}
	if s != nil {
		s.state.Hosts[h.Name] = n
		h.behind, h.IP = s.home(), nth(s.state.Subnet, n)
	}
	err := from.onLink(h.Name, func(nl *netlink.Handle, port netlink.Link) error { return nl.LinkSetNsPid(port, h.upstream().pid) })
	if err == nil {
		err = errors.Join(h.upstream().attach(h.Name, bridgeName), h.LinkUp(), h.readdress(), b.state.write())
	}
	if err != nil {
		return fmt.Errorf("move %s: %w", h.Name, err)
	}
	return nil
}

// readdress replaces the addresses of the host's interface with the addresses derived from h.IP.
func (h *Host) readdress() error {
	if err := h.onLink(portName, func(nl *netlink.Handle, link netlink.Link) error {
		addresses, err := nl.AddrList(link, netlink.FAMILY_ALL)
		for _, a := range addresses {
			if a.IP.IsGlobalUnicast() {
				err = errors.Join(err, nl.AddrDel(link, &a))
			}
		}
		return err
	}); err != nil {
		return err
	}
	return h.configure()
}

// ChangeAddress gives the site a new public IP address, as some internet providers do every night. All NAT
// mappings are lost.
func (s *Site) ChangeAddress(ctx context.Context) error {
	number, err := s.bed.nextPublic()
	if err != nil {
		return err
	}
	s.state.Number, s.Router().IP = number, s.bed.state.address(number)
	if err := s.Router().readdress(); err != nil {
		return fmt.Errorf("change the address of %s: %w", s.state.Name, err)
	}
	return errors.Join(s.setMTU(), s.ForgetMappings(ctx), s.bed.state.write())
}

// ForgetMappings clears the NAT tables of the site's routers, as a router restart does. Open TCP connections
// get no more responses, and UDP sockets get new public ports.
func (s *Site) ForgetMappings(ctx context.Context) error {
	for _, r := range s.routers {
		if err := r.setTable(ctx, "nat", natRules(s.state.NAT, r.IP)); err != nil {
			return err
		}
		if err := r.OnNetwork(func() error { return netlink.ConntrackTableFlush(netlink.ConntrackTable) }); err != nil {
			return fmt.Errorf("flush the connections of %s: %w", r.Name, err)
		}
	}
	return nil
}

// nth returns the n-th address of a /24.
func nth(subnet netip.Prefix, n int) netip.Addr {
	a := subnet.Addr().As4()
	a[3] = byte(n)
	return netip.AddrFrom4(a)
}

// masked returns an IP address with a /24 mask, which all testbed subnets have.
func masked(a netip.Addr) *net.IPNet { return &net.IPNet{IP: a.AsSlice(), Mask: net.CIDRMask(24, 32)} }
