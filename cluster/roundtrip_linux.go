package cluster

import (
	"math"
	"net"
	"time"

	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/cluster/link"
)

// notMeasured is the value that the kernel reports as the minimum round-trip time before it has measured any
// round trip.
const notMeasured = math.MaxUint32

// roundTrip returns the minimum round-trip time that the kernel has measured on a TCP connection. This value
// does not depend on how busy the processes at either end are.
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
	_ = raw.Control(func(fd uintptr) { // The error is ignored, because it only means that the connection is closed.
		if info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO); err == nil && info.Min_rtt != notMeasured {
			shortest = time.Duration(info.Min_rtt) * time.Microsecond
		}
	})
	return shortest
}
