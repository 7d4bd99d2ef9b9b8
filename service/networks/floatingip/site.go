package floatingip

import (
	"cmp"
	"slices"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// In a WireGuard network, two sites may use the same private subnet. A floating IP that moved to the other
// site would be useless there and unreachable for its clients. Sites are distinguished by the MAC address of
// their router and by the probes in survey.go.

// siteOf returns the site at which a node would hold the floating IP. It returns "" if the site is unknown or
// the IP may move to any site.
func (a *address) siteOf(n *api.Node) string {
	if a.anySite {
		return ""
	}
	own, _ := n.HostAddrIn(a.prefix)
	return own.GatewayMAC
}

// bindToSite sets the site that the floating IP is bound to. The site that the holder currently reports takes
// priority over the stored site, because routers get replaced. holder is nil if no node holds the IP.
func (a *address) bindToSite(present []api.AddressHolder, holder *api.Node, nodes Nodes) {
	for _, h := range present {
		if h.Addr != a.prefix || a.anySite {
			continue
		}
		a.site = h.Site
		for _, id := range h.OffLink {
			if _, member := nodes.Get(id); member {
				a.offLink = append(a.offLink, id)
			}
		}
	}
	if holder != nil {
		a.site = cmp.Or(a.siteOf(holder), a.site)
	}
}

// atOtherSite reports whether a node may be at a different site than the floating IP. This includes a node
// that does not know its router's MAC address yet, for example after a reboot. A node that reports no router
// could be at any site and is accepted. The current holder defines the site, so it is never at a different
// site.
func (a *address) atOtherSite(n *api.Node) bool {
	if n.ID == a.holderID {
		return false
	}
	if slices.Contains(a.offLink, n.ID) {
		return true
	}
	own, _ := n.HostAddrIn(a.prefix)
	return a.site != "" && own.Gateway.IsValid() && own.GatewayMAC != a.site
}

// AtOtherSites returns the nodes that could hold a floating IP, except that they are at a different site.
func AtOtherSites(w api.FloatingAddress, h api.AddressHolder, nodes Nodes) (all []*api.Node) {
	a := address{prefix: w.Prefix, site: h.Site, offLink: h.OffLink, holderID: h.NodeID}
	for _, n := range Candidates(w, nodes) {
		if a.atOtherSite(n) {
			all = append(all, n)
		}
	}
	return all
}

// TwoSites returns two nodes that could both hold a floating IP and are known to be at different sites.
func TwoSites(w api.FloatingAddress, nodes Nodes) (one, other *api.Node, found bool) {
	a := newAddress(w, nodes)
	for _, n := range Candidates(w, nodes) {
		switch site := a.siteOf(n); {
		case site == "":
		case one == nil:
			one = n
		case site != a.siteOf(one):
			return one, n, true
		}
	}
	return nil, nil, false
}
