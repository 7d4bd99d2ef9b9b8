//go:build !linux

package cluster

import "net"

// gaveUp always returns false, because a closed connection cannot be detected this way on platforms other than Linux.
func gaveUp(net.Conn) bool { return false }
