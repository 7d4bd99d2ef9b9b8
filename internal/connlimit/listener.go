package connlimit

import "net"

// Listener returns a listener whose connections count in a Limiter until they are closed. It is for ports
// whose clients never authenticate. Unlike a fixed number of connections, idle clients cannot fill it.
func Listener(inner net.Listener, limiter *Limiter) net.Listener {
	return &listener{Listener: inner, limiter: limiter}
}

type listener struct {
	net.Listener
	limiter *Limiter
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	place := l.limiter.Add(c.RemoteAddr(), func() { _ = c.Close() })
	return &countedConn{Conn: c, place: place}, nil
}

type countedConn struct {
	net.Conn
	place Place
}

// Close implements net.Conn.
func (c *countedConn) Close() error {
	c.place.Leave()
	return c.Conn.Close()
}
