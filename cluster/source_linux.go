package cluster

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// preferPublic is IPV6_PREFER_SRC_PUBLIC (RFC 5014).
const preferPublic = 0x2

// StableSource is a Control function for net.Dialer that avoids temporary IPv6 addresses as the source
// address. Connections between nodes last longer than temporary addresses do.
func StableSource(_, _ string, c syscall.RawConn) error {
	return c.Control(func(fd uintptr) {
		// The error is ignored, because this option always fails on IPv4 sockets.
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_IPV6, unix.IPV6_ADDR_PREFERENCES, preferPublic)
	})
}
