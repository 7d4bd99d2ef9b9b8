//go:build !linux

package cluster

import (
	"net"
	"time"
)

// roundTrip returns 0, because the round-trip time is not available on this operating system.
func roundTrip(net.Conn) time.Duration { return 0 }
