//go:build !linux

package spool

import "net"

// socket takes nothing without waiting: managers run on Linux.
type socket struct{}

func (*socket) open(net.Conn)    {}
func (*socket) write([]byte) int { return 0 }
