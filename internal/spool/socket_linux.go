package spool

import (
	"net"
	"syscall"
)

// socket writes without waiting. One that has no file descriptor takes nothing.
type socket struct {
	raw   syscall.RawConn
	once  func(fd uintptr) bool // made in advance: a write allocates nothing
	data  []byte
	taken int
}

func (s *socket) open(c net.Conn) {
	if c, ok := c.(syscall.Conn); ok {
		s.raw, _ = c.SyscallConn() // nil if it is closed
	}
	s.once = func(fd uintptr) bool {
		s.taken, _ = syscall.Write(int(fd), s.data) // a write that waits finds the error again
		return true
	}
}

// write returns how many bytes the socket took.
func (s *socket) write(p []byte) int {
	if s.raw == nil {
		return 0
	}
	s.data, s.taken = p, 0
	_ = s.raw.Write(s.once)
	s.data = nil
	return max(s.taken, 0)
}
