package link

import "net"

// TCP returns the TCP connection below c, or nil. Connections that wrap another one must have the
// method NetConn, like those of TLS.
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

// NoKeepAlive turns TCP's keepalives off on a connection that has heartbeats of its own.
func NoKeepAlive(c net.Conn) {
	if tcp := TCP(c); tcp != nil {
		_ = tcp.SetKeepAlive(false) // fails only if it is closed
	}
}
