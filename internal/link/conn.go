package link

import "net"

// NoKeepAlive turns TCP's keepalives off on a connection that has heartbeats of its own. Connections
// that wrap another one must have the method NetConn, like those of TLS.
func NoKeepAlive(c net.Conn) {
	for {
		switch inner := c.(type) {
		case *net.TCPConn:
			_ = inner.SetKeepAlive(false) // fails only if it is closed
			return
		case interface{ NetConn() net.Conn }:
			c = inner.NetConn()
		default:
			return
		}
	}
}
