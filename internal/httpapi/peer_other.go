//go:build !linux

package httpapi

import "net"

func peerOf(*net.UnixConn) (name string, pid int32) { return "", 0 }
