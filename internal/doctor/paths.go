package doctor

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Underlay holds the facts about this node's connection to the WireGuard network between nodes.
type Underlay struct {
	api.Underlay
	Error   string // why the process that runs the WireGuard device does not respond; if set, Status is empty
	Status  api.UnderlayStatus
	Manager bool        // true if this node is a manager
	Ranges  []api.Range // the IP ranges that this host uses for other purposes
	Peers   []UnderlayPeer
	// Outer holds the attempts to reach relay nodes at their addresses outside the WireGuard network. It is
	// empty if all managers are reachable over WireGuard.
	Outer []Outer
}

// UnderlayPeer is another node of the WireGuard network.
type UnderlayPeer struct {
	Name           string
	Addr           netip.Addr
	Manager, Relay bool // Every manager is also a relay.
}

// Outer is an attempt to reach a manager or another relay at an address outside the WireGuard network.
type Outer struct {
	Name  string
	Addr  string         // host:port
	Error string         // "" if the relay node answered
	Code  api.ReasonCode `json:",omitempty"` // the code of Error, if it has one
	// IsOpen is set if Error came after the port had accepted the connection.
	IsOpen bool `json:",omitempty"`
	// Foreign is set if the server that answered is not a node of this cluster. OutOfDate is set if the
	// relay's certificate is not valid according to this node's clock.
	Foreign, OutOfDate bool
	Skew               time.Duration // how far the relay's clock is ahead of this node's clock, if the relay answered
}

// Works reports whether packets on a WireGuard path reach the other node.
func Works(p api.Path) bool {
	return p.Kind == api.PathDirect || p.Kind == api.PathTCP || p.Kind == api.PathRelay
}

// RoundTrip formats a round-trip time in milliseconds.
func RoundTrip(d time.Duration) string {
	if d < 10*time.Millisecond {
		return fmt.Sprintf("%.1fms", d.Seconds()*1000)
	}
	return fmt.Sprintf("%.0fms", d.Seconds()*1000)
}

// Percent formats a fraction as a percentage.
func Percent(share float64) string { return fmt.Sprintf("%.0f%%", 100*share) }

// Quality formats the round-trip time and packet loss of a path, to be appended to the path's description.
// Values that are unknown or negligible are omitted.
func Quality(p api.Path) (text string) {
	if p.RTT > 0 {
		text = ", " + RoundTrip(p.RTT)
	}
	if p.Loss >= 0.005 && Works(p) {
		text += ", " + Percent(p.Loss) + " loss"
	}
	return text
}

// highLoss is the fraction of lost round trips at which TCP becomes very slow.
const highLoss = 0.15

func (u *Underlay) pathTo(addr netip.Addr) api.Path {
	if i := slices.IndexFunc(u.Status.Paths, func(p api.Path) bool { return p.To == addr }); i >= 0 {
		return u.Status.Paths[i]
	}
	return api.Path{To: addr, Kind: api.PathNone}
}

// isCutOff reports whether this node or its site is the likely cause of missing WireGuard paths. In that case
// the findings must not blame the other nodes.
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

func (o Outer) refused() bool { return o.Code == api.ReasonNodeRemoved }

// MissesManager reports whether this node has no working WireGuard path to at least one manager, or no
// working path to any node.
func (u *Underlay) MissesManager() bool {
	return !slices.ContainsFunc(u.Status.Paths, Works) || len(u.names(func(o UnderlayPeer, p api.Path) bool { return o.Manager && !Works(p) })) > 0
}

// names returns the names of the peers whose WireGuard path satisfies the test function.
func (u *Underlay) names(test func(UnderlayPeer, api.Path) bool) (names []string) {
	for _, p := range u.Peers {
		if test(p, u.pathTo(p.Addr)) {
			names = append(names, p.Name)
		}
	}
	return names
}

// abbreviateNames joins names with commas, and abbreviates a long list.
func abbreviateNames(names []string) string {
	const most = 4
	if len(names) > most {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:most-1], ", "), len(names)-most+1)
	}
	return strings.Join(names, ", ")
}

// paths evaluates the WireGuard network between nodes. It returns the peers whose ports should be checked,
// which excludes peers without a working WireGuard path.
func (f *findings) paths(self string, u *Underlay, peers []Peer) []Peer {
	if u == nil {
		return peers
	}
	f.pool(u)
	switch {
	case u.Error != "":
		f.fail(CheckPaths, self, "the process that runs the WireGuard network does not answer, so no other node can be reached: "+oneLine(u.Error),
			"the daemon restarts the WireGuard process within seconds; if the problem persists, see the daemon's log: "+
				"the process needs /dev/net/tun and exclusive use of UDP port "+fmt.Sprint(u.Port)+" on this host")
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
		p.inside = u.Pool.Contains(at.Addr())
		if !p.inside || Works(u.pathTo(at.Addr())) {
			rest = append(rest, p)
		}
	}
	return rest
}

func (f *findings) pool(u *Underlay) {
	for _, r := range u.Ranges {
		if r.Prefix.Overlaps(u.Pool) {
			f.warn(CheckPaths, u.Pool.String(), fmt.Sprintf("the nodes' WireGuard addresses overlap %s of %s on this host: "+
				"if both use the same IP address, only one of them can be reached", r.Prefix, r.Owner),
				"assign a different IP range to "+r.Owner+", because the nodes' WireGuard addresses cannot be changed")
		}
	}
}

func (f *findings) path(u *Underlay, p UnderlayPeer) {
	path := u.pathTo(p.Addr)
	relay := abbreviateNames(u.names(func(o UnderlayPeer, _ api.Path) bool { return o.Addr == path.Via }))
	text := path.Describe(cmp.Or(relay, path.Via.String())) + Quality(path)
	switch {
	case !Works(path):
		remove := fmt.Sprintf(`"shoal node rm --force %s"`, p.Name)
		if p.Manager {
			remove = fmt.Sprintf(`"shoal node demote %s" and %s`, p.Name, remove)
		}
		f.fail(CheckPaths, p.Name, "there is no working WireGuard path to the node, neither direct nor through a relay",
			`make sure that the node's host is up, and run "shoal doctor" on that node; if the node is permanently lost, run `+remove+
				" on a manager that has a quorum")
	case path.Loss >= highLoss:
		f.warn(
			CheckPaths,
			p.Name,
			text+": connections to that node are slow",
			`run "shoal node ls --paths" on a manager to find the node with packet loss on all its paths, and check that node's link for a weak wireless signal or a saturated uplink`,
		)
	default:
		f.ok(CheckPaths, p.Name, text)
	}
}

// detours reports WireGuard paths that work but are slower than they could be.
func (f *findings) detours(self string, u *Underlay) {
	if names := u.names(func(_ UnderlayPeer, p api.Path) bool { return p.Kind == api.PathTCP }); len(names) > 0 {
		f.warn(CheckPaths, self, "UDP does not pass between this node and "+abbreviateNames(names)+", so packets go over TCP, where one "+
			"lost packet delays all following packets",
			fmt.Sprintf("allow UDP %d inbound on managers and relays, and outbound on all nodes, including in firewalls and "+
				"security groups in between", u.Port))
	}
	relayed := u.names(func(_ UnderlayPeer, p api.Path) bool { return p.Kind == api.PathRelay })
	if at, ok := u.portPerPeer(); ok && len(relayed) > 0 {
		f.warn(CheckPaths, self, fmt.Sprintf("the NAT at %s uses a different port for each peer, so packets to %s go through a relay", at, abbreviateNames(relayed)),
			fmt.Sprintf("if the relay is too slow, configure the router to preserve and forward this host's UDP port %d (static "+
				"port), or give the nodes IPv6 addresses", u.Port))
	}
	if names := u.names(func(_ UnderlayPeer, p api.Path) bool { return p.Narrow && Works(p) }); len(names) > 0 {
		f.warn(CheckPaths, self, "full-size packets do not reach "+abbreviateNames(names)+", so they are split into halves, which lowers throughput",
			"if throughput is too low, look for a link with an MTU below 1500 between the nodes, such as a VPN or a mobile connection")
	}
}

// outside returns the addresses at which other nodes see this node but that are not this node's own
// addresses, such as the address of a NAT router.
func (u *Underlay) outside() []netip.AddrPort {
	return slices.DeleteFunc(slices.Clone(u.Status.Seen), func(seen netip.AddrPort) bool {
		return slices.ContainsFunc(u.Status.Local, func(own netip.AddrPort) bool { return own.Addr() == seen.Addr() })
	})
}

// portPerPeer returns the IP address of a NAT router that maps this node to a different port for each peer.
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

// relays warns if this node depends on a single relay node.
func (f *findings) relays(self string, u *Underlay) {
	behindNAT := len(u.outside()) > 0
	// A relay cannot substitute for another relay if it is behind NAT itself, which its port number reveals,
	// or if it is behind the same NAT as this node.
	open := u.names(func(o UnderlayPeer, p api.Path) bool {
		near := slices.ContainsFunc(u.Ranges, func(r api.Range) bool { return r.Use == api.RangeLink && r.Prefix.Contains(p.Endpoint.Addr()) })
		return o.Relay && (p.Kind == api.PathTCP || p.Kind == api.PathDirect && p.Endpoint.Port() == u.Port && !(near && behindNAT))
	})
	if len(open) != 1 {
		return
	}
	todo := fmt.Sprintf(
		`make a second node a relay, choosing a node that all nodes can reach on UDP %d: "shoal node update --label-add %s=true NODE"`,
		u.Port,
		api.RelayLabel,
	)
	relayed := u.names(func(_ UnderlayPeer, p api.Path) bool { return p.Kind == api.PathRelay })
	managers := u.names(func(o UnderlayPeer, p api.Path) bool {
		return o.Manager && o.Name != open[0] && (p.Kind == api.PathRelay || behindNAT && p.Kind == api.PathDirect && p.Endpoint.Port() != u.Port)
	})
	switch {
	case u.Manager && len(managers) > 0:
		f.warn(CheckPaths, self, fmt.Sprintf("this manager can reach manager %s only with the help of the relay %s: "+
			"if that relay fails, the managers may lose contact with each other and lose the quorum", abbreviateNames(managers), open[0]), todo)
	case len(relayed) > 0:
		f.warn(
			CheckPaths,
			self,
			fmt.Sprintf("%s is the only relay that this node reaches: if that relay fails, there is no path to %s", open[0], abbreviateNames(relayed)),
			todo,
		)
	}
}

// cutOff reports that this node has no WireGuard path to the managers. It determines the likely cause from
// the attempts to reach the managers outside the WireGuard network.
func (f *findings) cutOff(self string, u *Underlay) {
	const setClock = `set the clock on this node (chrony, systemd-timesyncd), and compare the output of "date" with that on a manager`
	none := "this node reaches no other node"
	if slices.ContainsFunc(u.Status.Paths, Works) {
		none = "this node reaches no manager"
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
		f.fail(CheckPaths, self, fmt.Sprintf("%s: according to this node's clock, the certificate of %s is not valid yet or has expired", none, o.Name), setClock)
	case some(func(o Outer) bool { return o.Error == "" && o.Skew.Abs() >= skewTrouble }):
		f.fail(CheckPaths, self, fmt.Sprintf("%s, and this node's clock differs from the clock of %s by %s", none, o.Name, formatDuration(o.Skew)), setClock)
	case some(func(o Outer) bool { return o.Error == "" }):
		f.fail(CheckPaths, self, fmt.Sprintf("%s, although %s answers at %s", none, o.Name, o.Addr),
			fmt.Sprintf(`run this check again in a moment; if the problem persists, run "shoal doctor" on %s, and see the daemon's log on this node`, o.Name))
	case some(func(o Outer) bool { return o.Foreign }):
		f.fail(CheckPaths, self, fmt.Sprintf("%s, and a server other than %s answers at %s: "+
			"a captive portal, a proxy, or another host that now has this IP address", none, o.Name, o.Addr),
			"open any web page from this network and log in if prompted, or configure the network's firewall to pass TCP traffic "+
				"to that address unchanged")
	case some(func(o Outer) bool { return o.IsOpen }):
		f.fail(CheckPaths, self, fmt.Sprintf("%s; the port of %s at %s is open, but the check failed: %s", none, o.Name, o.Addr, oneLine(o.Error)),
			adviceForOpenPort)
	case some(func(Outer) bool { return true }):
		f.fail(
			CheckPaths,
			self,
			fmt.Sprintf("%s, and cannot connect to %s at %s either: %s", none, o.Name, o.Addr, oneLine(o.Error)),
			fmt.Sprintf(
				`make sure that this host is online, and that %s is up and allows inbound TCP %s and UDP %d; only if the managers are permanently lost, run "shoal swarm init --force-new-cluster" on a remaining manager`,
				o.Name,
				port(o.Addr),
				u.Port,
			),
		)
	default:
		f.fail(CheckPaths, self, none, fmt.Sprintf("make sure that this host is online and allows inbound UDP %d; "+
			"do not remove any node or force a new cluster until the network works", u.Port))
	}
}
