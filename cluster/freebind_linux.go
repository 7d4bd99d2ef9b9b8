package cluster

import (
	"errors"
	"syscall"

	"golang.org/x/sys/unix"
)

// BindBeforeAssigned is a Control function for net.ListenConfig that lets a socket bind to an IPv4 address that the host
// does not have yet (IP_FREEBIND). A node keeps running while its WireGuard device fails to start.
func BindBeforeAssigned(_, _ string, c syscall.RawConn) error {
	var refused error
	err := c.Control(func(fd uintptr) {
		refused = unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_FREEBIND, 1)
	})
	return errors.Join(err, refused)
}
