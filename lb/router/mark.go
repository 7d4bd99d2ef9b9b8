package router

import (
	"errors"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/network/netkit"
)

// markAsRouter sets the firewall mark on a socket, so that the host's firewall gives the connection a source
// address from netkit.RouterRange. A permission error is ignored: a process without CAP_NET_ADMIN cannot set
// marks, and its host has no such firewall rules.
func markAsRouter(c syscall.RawConn) (err error) {
	mark := netkit.RouterMark // This is a variable because the constant overflows a 32-bit int.
	controlErr := c.Control(func(fd uintptr) {
		err = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_MARK, int(mark))
	})
	if errors.Is(err, unix.EPERM) {
		err = nil
	}
	return errors.Join(controlErr, err)
}
