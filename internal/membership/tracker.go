package membership

import (
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/api"
)

const (
	// addressSettleTime is how long a new IP address must have been the only candidate to replace a lost IP
	// address before a running node switches to it.
	addressSettleTime = 2 * time.Second
	// addressOverlapTime is how long before the removal of an IP address its replacement may have been added.
	// An older static IP address is assumed to serve another purpose, such as keepalived's floating IP, and
	// is not used as a replacement.
	addressOverlapTime = 10 * time.Second
)

// LostAddress describes an IP address that a running node uses but that its host no longer has.
type LostAddress struct {
	Addr      string
	Interface string // Interface is the network interface that had the address.
	Next      string // Next is the IP address that the node would use after a daemon restart, or "" if there is none.
}

// addressTracker decides when a running node switches to a new IP address of its host. It is stricter than
// the check at daemon startup, because an IP address often disappears only briefly: during a DHCP lease
// renewal, a link flap or the restart of a VPN.
type addressTracker struct {
	// firstSeen records when each IP address of the host first appeared. It is not updated while one of the
	// node's addresses is missing.
	firstSeen map[netip.Addr]time.Time
	// lostAt is when the host lost one of the node's IP addresses. It is zero while the host has all of them.
	lostAt   time.Time
	target   [3]string // target holds the IP addresses that the node is about to switch to.
	targetAt time.Time // targetAt is when target last changed.
}

// observe records the host's current IP addresses and their kernel flags. It returns the identity, including
// the addresses, that the node should have now.
func (t *addressTracker) observe(id Identity, system []local, flags map[netip.Addr]int, now time.Time) Identity {
	lost := id.lostAddresses(system)
	if len(lost) == 0 {
		*t = addressTracker{firstSeen: t.seen(system, now)}
		return id
	}
	if t.lostAt.IsZero() {
		t.lostAt = now
	}
	candidates := slices.DeleteFunc(slices.Clone(system), func(l local) bool {
		return !slices.Contains(id.hosts(), l.addr.String()) && !t.mayReplace(l.addr, flags[l.addr])
	})
	// Treat a removed interface as if it still existed, so that the node never switches to a different network.
	next, err := id.moved(candidates, func(string) bool { return true })
	if err != nil || becomesPublic(id, next) {
		next = id
	}
	if target := [3]string(next.hosts()); target != t.target {
		t.target, t.targetAt = target, now
	}
	if now.Sub(t.targetAt) < addressSettleTime {
		return id
	}
	return next
}

// seen returns the new firstSeen map for the host's current IP addresses. Addresses that exist at the first
// call get the zero time, because their age is unknown.
func (t *addressTracker) seen(system []local, now time.Time) map[netip.Addr]time.Time {
	next := map[netip.Addr]time.Time{}
	for _, l := range system {
		since, known := t.firstSeen[l.addr]
		if !known && t.firstSeen != nil {
			since = now
		}
		next[l.addr] = since
	}
	return next
}

// mayReplace reports whether an IP address may replace an IP address that the node has lost.
func (t *addressTracker) mayReplace(a netip.Addr, flags int) bool {
	if !isStableIPv6(flags) {
		return false
	}
	since, known := t.firstSeen[a]
	leased := flags&unix.IFA_F_PERMANENT == 0
	return leased || !known || t.lostAt.Sub(since) <= addressOverlapTime
}

// becomesPublic reports whether a private IP address would be replaced by a public IP address. The node's
// port and its unencrypted tunnels must not move to the internet just because a private address disappeared
// briefly.
func becomesPublic(id, next Identity) bool {
	hosts := next.hosts()
	for i, host := range id.hosts() {
		was, _ := netip.ParseAddr(host) // an empty host is neither private nor public
		is, _ := netip.ParseAddr(hosts[i])
		if was.IsValid() && !api.Public(was) && api.Public(is) {
			return true
		}
	}
	return false
}

// hosts returns the node's listen, advertise and data path addresses, without ports.
func (id Identity) hosts() []string {
	return []string{hostOf(id.ListenAddr), hostOf(id.AdvertiseAddr), id.DataPathAddr}
}

// lostAddresses returns the node's IP addresses that used to be assigned to an interface and are no longer
// assigned to any interface. Each address is listed once.
func (id Identity) lostAddresses(system []local) (lost []LostAddress) {
	for _, a := range []LostAddress{
		{Addr: hostOf(id.AdvertiseAddr), Interface: id.On.Advertise},
		{Addr: hostOf(id.ListenAddr), Interface: id.On.Listen},
		{Addr: id.DataPathAddr, Interface: id.On.DataPath},
	} {
		listed := slices.ContainsFunc(lost, func(o LostAddress) bool { return o.Addr == a.Addr })
		if listed || a.Interface == "" || interfaceWithAddr(a.Addr, system) != "" {
			continue
		}
		a.Next, _, _ = follow(a.Addr, a.Interface, system, func(string) bool { return true }) // Next is empty after an error.
		lost = append(lost, a)
	}
	return lost
}
