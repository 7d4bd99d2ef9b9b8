package tunnel

import (
	"io"
	"net"

	"github.com/shoal-cluster/shoal/cluster/lib/bulk"
)

// Send copies all data of a reader to the peer, and then calls CloseWrite.
func (s *Stream) Send(from io.Reader) error {
	if err := bulk.Copy(s, from); err != nil {
		return err
	}
	return s.CloseWrite()
}

// Deliver copies the peer's data to a TCP connection, and then closes the connection for writing.
func (s *Stream) Deliver(to net.Conn) error {
	if err := bulk.Copy(to, s); err != nil {
		return err
	}
	if half, ok := to.(interface{ CloseWrite() error }); ok {
		_ = half.CloseWrite() // This fails if the other side has already closed the connection.
	}
	return nil
}

// Reset aborts a TCP connection, so that the other side does not mistake partial data for complete data.
func Reset(conn net.Conn) {
	if tcp, ok := conn.(*net.TCPConn); ok {
		_ = tcp.SetLinger(0)
	}
	_ = conn.Close()
}
