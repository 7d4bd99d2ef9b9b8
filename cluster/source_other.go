//go:build !linux

package cluster

import "syscall"

// StableSource does nothing: nodes run on Linux.
func StableSource(_, _ string, _ syscall.RawConn) error { return nil }
