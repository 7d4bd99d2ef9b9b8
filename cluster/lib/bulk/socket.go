package bulk

import (
	"context"
	"net"
	"net/http"
)

// sendBuffer holds several blocks. The default of a Unix socket is smaller than one block, so writer and reader would take
// turns within each block. The kernel uses the memory only for unread data.
const sendBuffer = 4 * BlockSize

// Widen lets the writer of a Unix socket get ahead of the reader. Other connections stay unchanged, because TCP adapts its
// own buffers.
func Widen(conn net.Conn) {
	if socket, ok := conn.(*net.UnixConn); ok {
		_ = socket.SetWriteBuffer(sendBuffer) // A smaller buffer is only slower.
	}
}

// WidenConnections calls Widen for each connection that a transport opens with a dialer of its own.
func WidenConnections(transport http.RoundTripper) {
	pool, ok := transport.(*http.Transport)
	if !ok || pool.DialContext == nil {
		return
	}
	dial := pool.DialContext
	pool.DialContext = func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		Widen(conn)
		return conn, err
	}
}
