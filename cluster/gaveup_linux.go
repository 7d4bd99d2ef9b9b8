package cluster

import (
	"net"

	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/link"
)

// gaveUp reports whether a TCP connection was closed, even if data that the peer sent earlier can still be read.
func gaveUp(c net.Conn) bool {
	tcp := link.TCP(c)
	if tcp == nil {
		return false
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return false
	}
	closed := false
	err = raw.Control(func(fd uintptr) {
		info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		closed = err == nil && info.State == unix.BPF_TCP_CLOSE_WAIT
	})
	return err != nil || closed // An error means that the local side has closed the connection.
}
