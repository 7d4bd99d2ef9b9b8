package cluster

import (
	"math"
	"net"
	"time"

	"golang.org/x/sys/unix"

	"shoal/internal/link"
)

// notMeasured is what the kernel reports as the shortest round trip before it has measured one.
const notMeasured = math.MaxUint32

// roundTrip returns the shortest round trip that the kernel has measured on a TCP
// connection: how busy the processes at its ends are makes no difference to that.
func roundTrip(c net.Conn) time.Duration {
	tcp := link.TCP(c)
	if tcp == nil {
		return 0
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return 0
	}
	var shortest time.Duration
	_ = raw.Control(func(fd uintptr) { // an error: the connection is closed
		if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil && info.Min_rtt != notMeasured {
			shortest = time.Duration(info.Min_rtt) * time.Microsecond
		}
	})
	return shortest
}
