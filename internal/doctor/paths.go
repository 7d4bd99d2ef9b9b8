package doctor

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"shoal/internal/api"
)

// Underlay is this node's place in the WireGuard network between nodes.
type Underlay struct {
	api.Underlay
	Error   string // why the device's process does not answer; Status is then empty
	Status  api.UnderlayStatus
	Manager bool        // this node is one
	Ranges  []api.Range // that this host uses for something else
	Peers   []UnderlayPeer
	// Outer has the attempts to reach relays outside the network. There are none if all managers are reached.
	Outer []Outer
}

// UnderlayPeer is another node of the WireGuard network.
type UnderlayPeer struct {
	Name           string
	Addr           netip.Addr
	Manager, Relay bool // managers are relays, too
}

// Outer is an attempt to reach a manager or another relay at an address outside the WireGuard network.
type Outer struct {
	Name  string
	Addr  string // host:port
	Error string // "" if it answered
	// Foreign is set if something answered that is no node of this cluster, and OutOfDate if the relay's
	// certificate is not valid by this node's clock.
	Foreign, OutOfDate bool
	Skew               time.Duration // how far its clock is ahead, if it answered
}

// Works reports whether packets reach the other node.
func Works(p api.Path) bool {
	return p.Kind == api.PathDirect || p.Kind == api.PathTCP || p.Kind == api.PathRelay
}

// RoundTrip formats the time of one.
func RoundTrip(d time.Duration) string {
	if d < 10*time.Millisecond {
		return fmt.Sprintf("%.1fms", d.Seconds()*1000)
	}
	return fmt.Sprintf("%.0fms", d.Seconds()*1000)
}

// Percent formats a share.
func Percent(share float64) string { return fmt.Sprintf("%.0f%%", 100*share) }

// Quality returns round trip and loss as they follow the kind of a path, as far as there are any.
func Quality(p api.Path) (text string) {
	if p.RTT > 0 {
		text = ", " + RoundTrip(p.RTT)
	}
	if p.Loss >= 0.005 && Works(p) {
		text += ", " + Percent(p.Loss) + " loss"
	}
	return text
}

// highLoss is the share of lost round trips from which TCP is very slow.
const highLoss = 0.15

func (u *Underlay) pathTo(addr netip.Addr) api.Path {
	if i := slices.IndexFunc(u.Status.Paths, func(p api.Path) bool { return p.To == addr }); i >= 0 {
		return u.Status.Paths[i]
	}
	return api.Path{To: addr, Kind: api.PathNone}
}

// isCutOff reports whether this node or its site is the likely cause of missing paths: it must not blame the others.
func (u *Underlay) isCutOff() bool {
	switch {
	case u == nil:
		return false
	case u.Error != "" || slices.ContainsFunc(u.Outer, Outer.refused):
		return true
	case !slices.ContainsFunc(u.Status.Paths, Works):
		return len(u.Outer) > 0 || len(u.Peers) > 1
	}
	return !u.Manager && len(u.Outer) > 0 && len(u.names(func(o UnderlayPeer, p api.Path) bool { return o.Manager && Works(p) })) == 0
}

func (o Outer) refused() bool { return strings.Contains(o.Error, refusedAsRemoved) }

// MissesManager reports whether some manager has no path, or no node has.
func (u *Underlay) MissesManager() bool {
	return !slices.ContainsFunc(u.Status.Paths, Works) || len(u.names(func(o UnderlayPeer, p api.Path) bool { return o.Manager && !Works(p) })) > 0
}

// names returns the peers whose path passes a test.
func (u *Underlay) names(test func(UnderlayPeer, api.Path) bool) (names []string) {
	for _, p := range u.Peers {
		if test(p, u.pathTo(p.Addr)) {
			names = append(names, p.Name)
		}
	}
	return names
}

// few lists names, but not many.
func few(names []string) string {
	const most = 4
	if len(names) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:most-1], ", "), len(names)-most+1)
	}
	return strings.Join(names, ", ")
}

// paths evaluates the WireGuard network. It returns the peers whose ports are worth a look, which are not those
// without a path.
func (f *findings) paths(self string, u *Underlay, peers []Peer) []Peer {
	if u == nil {
		return peers
	}
	f.pool(u)
	switch {
	case u.Error != "":
		f.fail(CheckPaths, self, "the process of the WireGuard network does not answer, so no other node is reached: "+oneLine(u.Error),
			"the daemon starts it again within seconds; if this stays, its log says why: the process needs /dev/net/tun, and UDP port "+fmt.Sprint(u.Port)+" for itself")
	case u.isCutOff():
		f.cutOff(self, u)
	default:
		for _, p := range u.Peers {
			f.path(u, p)
		}
		f.detours(self, u)
		f.relays(self, u)
	}
	var rest []Peer
	for _, p := range peers {
		at, _ := netip.ParseAddrPort(p.Addr)
		if p.inside = u.Pool.Contains(at.Addr()); !p.inside || Works(u.pathTo(at.Addr())) {
			rest = append(rest, p)
		}
	}
	return rest
}

func (f *findings) pool(u *Underlay) {
	for _, r := range u.Ranges {
		if r.Prefix.Overlaps(u.Pool) {
			f.warn(CheckPaths, u.Pool.String(), fmt.Sprintf("the nodes' addresses overlap %s of %s on this host: where both have an address, only one is reached", r.Prefix, r.Owner),
				"give "+r.Owner+" other addresses: those of the nodes cannot be changed")
		}
	}
}

func (f *findings) path(u *Underlay, p UnderlayPeer) {
	path := u.pathTo(p.Addr)
	relay := few(u.names(func(o UnderlayPeer, _ api.Path) bool { return o.Addr == path.Via }))
	text := path.Describe(cmp.Or(relay, path.Via.String())) + Quality(path)
	switch {
	case !Works(path):
		remove := fmt.Sprintf(`"shoal node rm --force %s"`, p.Name)
		if p.Manager {
			remove = fmt.Sprintf(`"shoal node demote %s" and %s`, p.Name, remove)
		}
		f.fail(CheckPaths, p.Name, "no path answers, neither direct nor through a relay",
			`see that the host is up, and run "shoal doctor" there; if it is gone for good: `+remove+" on a manager")
	case path.Loss >= highLoss:
		f.warn(CheckPaths, p.Name, text+": connections to it are slow",
			`see in "shoal node ls --paths" on a manager which node has loss on all its paths, and look at its link: weak radio, or a full uplink`)
	default:
		f.ok(CheckPaths, p.Name, text)
	}
}

// detours reports paths that work, but are slower than they could be.
func (f *findings) detours(self string, u *Underlay) {
	if names := u.names(func(_ UnderlayPeer, p api.Path) bool { return p.Kind == api.PathTCP }); len(names) > 0 {
		f.warn(CheckPaths, self, "UDP does not pass between this node and "+few(names)+", so packets go over TCP: one that is lost delays all others",
			fmt.Sprintf("let UDP %d in on managers and relays, and out on all nodes: firewalls and security groups in between", u.Port))
	}
	relayed := u.names(func(_ UnderlayPeer, p api.Path) bool { return p.Kind == api.PathRelay })
	if at, ok := u.portPerPeer(); ok && len(relayed) > 0 {
		f.warn(CheckPaths, self, fmt.Sprintf("the NAT at %s gives each peer another port, so packets to %s go through a relay", at, few(relayed)),
			fmt.Sprintf("if that is too slow, have the router keep this host's UDP port %d and forward it (static port), or give the nodes IPv6", u.Port))
	}
	if names := u.names(func(_ UnderlayPeer, p api.Path) bool { return p.Narrow && Works(p) }); len(names) > 0 {
		f.warn(CheckPaths, self, "packets of full size do not reach "+few(names)+", so they are sent in halves, which lowers throughput",
			"if that is too slow, look for a link with an MTU below 1500 on the way, such as a VPN or a mobile line")
	}
}

// outside returns the addresses at which others see this node, and which are not its own.
func (u *Underlay) outside() []netip.AddrPort {
	return slices.DeleteFunc(slices.Clone(u.Status.Seen), func(seen netip.AddrPort) bool {
		return slices.ContainsFunc(u.Status.Local, func(own netip.AddrPort) bool { return own.Addr() == seen.Addr() })
	})
}

// portPerPeer returns the address of a NAT at which peers see different ports of this node.
func (u *Underlay) portPerPeer() (netip.Addr, bool) {
	ports := map[netip.Addr]uint16{}
	for _, seen := range u.outside() {
		if port, ok := ports[seen.Addr()]; ok && port != seen.Port() {
			return seen.Addr(), true
		}
		ports[seen.Addr()] = seen.Port()
	}
	return netip.Addr{}, false
}

// relays reports if this node depends on a single relay.
func (f *findings) relays(self string, u *Underlay) {
	behindNAT := len(u.outside()) > 0
	// A relay behind NAT itself, which shows in its port, or behind this node's, cannot take the place of another.
	open := u.names(func(o UnderlayPeer, p api.Path) bool {
		near := slices.ContainsFunc(u.Ranges, func(r api.Range) bool { return r.Use == api.RangeLink && r.Prefix.Contains(p.Endpoint.Addr()) })
		return o.Relay && (p.Kind == api.PathTCP || p.Kind == api.PathDirect && p.Endpoint.Port() == u.Port && !(near && behindNAT))
	})
	if len(open) != 1 {
		return
	}
	todo := fmt.Sprintf(`make a second node that all can reach at UDP %d a relay: "shoal node update --label-add %s=true NODE"`, u.Port, api.RelayLabel)
	relayed := u.names(func(_ UnderlayPeer, p api.Path) bool { return p.Kind == api.PathRelay })
	managers := u.names(func(o UnderlayPeer, p api.Path) bool {
		return o.Manager && o.Name != open[0] && (p.Kind == api.PathRelay || behindNAT && p.Kind == api.PathDirect && p.Endpoint.Port() != u.Port)
	})
	switch {
	case u.Manager && len(managers) > 0:
		f.warn(CheckPaths, self, fmt.Sprintf("this manager finds manager %s only with the help of %s: without it, they may lose each other, and the quorum", few(managers), open[0]), todo)
	case len(relayed) > 0:
		f.warn(CheckPaths, self, fmt.Sprintf("%s is the only relay that this node reaches: without it, there is no path to %s", open[0], few(relayed)), todo)
	}
}

// cutOff reports a node without a path to the managers, by what it finds at the managers' addresses outside.
func (f *findings) cutOff(self string, u *Underlay) {
	const setClock = `set the clock here (chrony, systemd-timesyncd), and compare "date" with a manager's`
	none := "reaches no other node"
	if slices.ContainsFunc(u.Status.Paths, Works) {
		none = "reaches no manager"
	}
	var o Outer
	some := func(test func(Outer) bool) bool {
		i := slices.IndexFunc(u.Outer, test)
		if i >= 0 {
			o = u.Outer[i]
		}
		return i >= 0
	}
	switch {
	case some(Outer.refused):
		f.wasRemoved(self, o.Name)
	case some(func(o Outer) bool { return o.OutOfDate }):
		f.fail(CheckPaths, self, fmt.Sprintf("%s: by this node's clock, the certificate of %s is not valid yet, or any more", none, o.Name), setClock)
	case some(func(o Outer) bool { return o.Error == "" && o.Skew.Abs() >= skewTrouble }):
		f.fail(CheckPaths, self, fmt.Sprintf("%s, and its clock differs from that of %s by %s", none, o.Name, span(o.Skew)), setClock)
	case some(func(o Outer) bool { return o.Error == "" }):
		f.fail(CheckPaths, self, fmt.Sprintf("%s, although %s answers at %s", none, o.Name, o.Addr),
			fmt.Sprintf(`run this again in a moment; if it stays, run "shoal doctor" on %s, and see the daemon's log here`, o.Name))
	case some(func(o Outer) bool { return o.Foreign }):
		f.fail(CheckPaths, self, fmt.Sprintf("%s, and something else than %s answers at %s: a captive portal, a proxy, or a host that has its address now", none, o.Name, o.Addr),
			"open any web page from this network, and log in if it asks; or have its firewall pass TCP to that address unchanged")
	case some(func(Outer) bool { return true }):
		f.fail(CheckPaths, self, fmt.Sprintf("%s, and not %s at %s either: %s", none, o.Name, o.Addr, oneLine(o.Error)),
			fmt.Sprintf(`see that this host is online, and that %s is up, and lets TCP %s and UDP %d in; only if the managers are lost for good, "shoal swarm init --force-new-cluster" on one that is left`, o.Name, port(o.Addr), u.Port))
	default:
		f.fail(CheckPaths, self, none, fmt.Sprintf("see that this host is online, and lets UDP %d in; remove no node, and do not force a new cluster, before that is settled", u.Port))
	}
}
