package cluster

import (
	"errors"
	"syscall"

	"golang.org/x/sys/unix"
)

// deferAccept is how long, in seconds, the kernel holds back a new connection that has not sent any data
// (TCP_DEFER_ACCEPT).
const deferAccept = 3

// acceptAfterData is a Control function for net.ListenConfig that makes the kernel hold back new connections
// until the peer has sent data. Thousands of connections from peers that are short of CPU then do not crowd
// out the connections that are ready to proceed.
func acceptAfterData(_, _ string, c syscall.RawConn) error {
	var refused error
	err := c.Control(func(fd uintptr) {
		refused = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_DEFER_ACCEPT, deferAccept)
	})
	return errors.Join(err, refused)
}
