//go:build !linux

package cluster

import "syscall"

func acceptAfterData(_, _ string, _ syscall.RawConn) error { return nil }
