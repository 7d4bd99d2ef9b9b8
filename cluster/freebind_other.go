//go:build !linux

package cluster

import "syscall"

// BindBeforeAssigned does nothing, because only Linux hosts can be in a WireGuard network.
func BindBeforeAssigned(_, _ string, _ syscall.RawConn) error { return nil }
