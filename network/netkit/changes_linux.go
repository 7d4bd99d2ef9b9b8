package netkit

import (
	"encoding/binary"
	"errors"
	"net"
	"net/netip"
	"time"

	"golang.org/x/sys/unix"
)

// Changes lets a periodic check skip its work while the host's network configuration stays the same: its
// interfaces, IP addresses, routes, routing rules, permanent neighbors and forwarding settings. The kernel's
// events wait in a socket until the next check, so they never wake the process.
type Changes struct {
	socket  int // -1 if the kernel's events are not available
	maxAge  time.Duration
	checked time.Time
}

// WatchChanges subscribes to the kernel's events. A check is due after maxAge even without an event, and
// always if the subscription fails. The caller must call Close.
func WatchChanges(maxAge time.Duration) *Changes {
	c := &Changes{socket: -1, maxAge: maxAge}
	socket, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_ROUTE)
	if err != nil {
		return c
	}
	addr := &unix.SockaddrNetlink{Family: unix.AF_NETLINK}
	for _, group := range []int{
		unix.RTNLGRP_LINK, unix.RTNLGRP_NEIGH,
		unix.RTNLGRP_IPV4_IFADDR, unix.RTNLGRP_IPV4_ROUTE, unix.RTNLGRP_IPV4_RULE, unix.RTNLGRP_IPV4_NETCONF,
		unix.RTNLGRP_IPV6_IFADDR, unix.RTNLGRP_IPV6_ROUTE, unix.RTNLGRP_IPV6_RULE, unix.RTNLGRP_IPV6_NETCONF,
	} {
		addr.Groups |= 1 << (group - 1)
	}
	if err := unix.Bind(socket, addr); err != nil {
		_ = unix.Close(socket)
		return c
	}
	c.socket = socket
	return c
}

// Due reports whether the caller must run its check now. The first check is always due.
func (c *Changes) Due() bool {
	if !c.takeEvents() && time.Since(c.checked) < c.maxAge {
		return false
	}
	c.checked = time.Now()
	return true
}

// maxEvents limits how many events one check reads. It is more than the socket's default buffer holds.
const maxEvents = 4096

// takeEvents empties the socket, and reports whether the configuration may have changed.
func (c *Changes) takeEvents() (changed bool) {
	var head [addrOffset + net.IPv6len]byte // The kernel discards the rest of each message.
	for range maxEvents {
		switch _, err := unix.Read(c.socket, head[:]); {
		case err == nil:
			changed = changed || !isRoutine(head[:])
		case errors.Is(err, unix.EAGAIN):
			return changed
		case errors.Is(err, unix.ENOBUFS): // The kernel has dropped events.
			changed = true
		default:
			return true
		}
	}
	return true
}

// These are the positions in a netlink message of its type and flags, a route's IP version and protocol, a neighbor's
// state, and an interface's IPv6 address.
const (
	typeOffset     = 4
	flagsOffset    = 6
	familyOffset   = unix.SizeofNlMsghdr
	protocolOffset = unix.SizeofNlMsghdr + 5
	stateOffset    = unix.SizeofNlMsghdr + 8
	addrOffset     = unix.SizeofNlMsghdr + unix.SizeofIfAddrmsg + unix.SizeofRtAttr
)

// isRoutine reports whether an event also occurs on an unchanged host. Ordinary traffic updates the neighbors
// that the kernel has learned, and each check of the overlay renews the lifetime of the IPv6 gateway address. A repair
// replaces shoal's routes, which the kernel reports for IPv6 even if they stay the same.
func isRoutine(head []byte) bool {
	switch binary.NativeEndian.Uint16(head[typeOffset:]) {
	case unix.RTM_NEWNEIGH:
		return binary.NativeEndian.Uint16(head[stateOffset:])&unix.NUD_PERMANENT == 0
	case unix.RTM_NEWROUTE:
		isReplaced := binary.NativeEndian.Uint16(head[flagsOffset:])&unix.NLM_F_REPLACE != 0
		return isReplaced && head[familyOffset] == unix.AF_INET6 && head[protocolOffset] == byte(RouteProtocol)
	case unix.RTM_NEWADDR:
		addr, _ := netip.AddrFromSlice(head[addrOffset:])
		return addr == Gateway6
	}
	return false
}

// Close ends the subscription.
func (c *Changes) Close() {
	if c.socket >= 0 {
		_ = unix.Close(c.socket)
		c.socket = -1
	}
}
