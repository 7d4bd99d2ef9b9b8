package link

import "net"

// TCP returns the TCP connection that underlies c, or nil. A connection that wraps another connection must
// have a NetConn method, as tls.Conn does.
func TCP(c net.Conn) *net.TCPConn {
	for {
		switch inner := c.(type) {
		case *net.TCPConn:
			return inner
		case interface{ NetConn() net.Conn }:
			c = inner.NetConn()
		default:
			return nil
		}
	}
}

// NoKeepAlive disables TCP keepalives on a connection that has its own heartbeats.
func NoKeepAlive(c net.Conn) {
	if tcp := TCP(c); tcp != nil {
		_ = tcp.SetKeepAlive(false) // This call fails only if the connection is closed.
	}
}
