// Package multiplex carries many connections to a daemon's socket through the standard input and output of one ssh
// process. Each connection is a CONNECT stream of HTTP/2, which supplies the flow control.
//
// The client's offer is a valid ping. A server that does not know the offer passes it to its daemon, and the client then
// has an ordinary connection.
package multiplex

import (
	"io"
	"net"
	"net/http"
	"time"
)

// These texts are exchanged between releases, and must not change.
const (
	offer      = "HEAD /_ping HTTP/1.1\r\nHost: shoal\r\nShoal-Multiplex: 1\r\n\r\n"
	acceptance = "HTTP/1.1 101 Switching Protocols\r\n\r\n"
)

const (
	maxStreams = 1000
	// streamWindow is as large as the window of an OpenSSH session.
	streamWindow = 2 << 20
)

// http2Config has room for the windows of all streams, so that streams which are not read cannot block the others.
func http2Config() *http.HTTP2Config {
	return &http.HTTP2Config{
		MaxConcurrentStreams:          maxStreams,
		MaxReceiveBufferPerStream:     streamWindow,
		MaxReceiveBufferPerConnection: maxStreams * streamWindow,
	}
}

func onlyHTTP2() *http.Protocols {
	protocols := new(http.Protocols)
	protocols.SetUnencryptedHTTP2(true)
	return protocols
}

// Pipes is a net.Conn that is made of one stream for each direction. It has no deadlines, because HTTP clients cancel a
// request by closing its connection.
type Pipes struct {
	io.Reader
	io.Writer
	// OnClose must end reads that are in progress. It may be called more than once.
	OnClose func() error
}

// Close implements net.Conn.
func (p *Pipes) Close() error { return p.OnClose() }

// CloseWrite tells the other side that no more data follows.
func (p *Pipes) CloseWrite() error {
	if closer, ok := p.Writer.(io.Closer); ok {
		return closer.Close()
	}
	return nil
}

// LocalAddr implements net.Conn.
func (*Pipes) LocalAddr() net.Addr { return &net.UnixAddr{Net: "pipe"} }

// RemoteAddr implements net.Conn.
func (*Pipes) RemoteAddr() net.Addr { return &net.UnixAddr{Net: "pipe"} }

// SetDeadline implements net.Conn.
func (*Pipes) SetDeadline(time.Time) error { return nil }

// SetReadDeadline implements net.Conn.
func (*Pipes) SetReadDeadline(time.Time) error { return nil }

// SetWriteDeadline implements net.Conn.
func (*Pipes) SetWriteDeadline(time.Time) error { return nil }
