//go:build !linux

package cluster

import "syscall"

// StableSource does nothing on this operating system, because nodes run only on Linux.
func StableSource(_, _ string, _ syscall.RawConn) error { return nil }
