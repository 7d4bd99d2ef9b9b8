package router

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Every node has the key of the console's certificate, so the API cannot use that certificate. Instead, the proxy passes
// the TLS connections of API clients on without decrypting them, and a manager completes the handshake.

// APITunnelPath is the path of the console's domain at which a request is upgraded to api.APIProtocol. The upgraded
// connection carries the bytes of a client's TLS connection.
const APITunnelPath = "/shoal/api-tunnel"

const (
	recordHeader    = 5 // A TLS record begins with its type, version and length.
	handshakeRecord = 22
	// usualHello is enough for a ClientHello with a post-quantum key.
	usualHello = 2048
)

// apiTunnel passes the connections of API clients to the daemon.
type apiTunnel struct {
	handler   *handler
	transport *http.Transport
}

func newAPITunnel(h *handler, dir directory) *apiTunnel {
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) { return dir.dial(ctx, consoleSocket) }
	return &apiTunnel{handler: h, transport: &http.Transport{DialContext: dial, ResponseHeaderTimeout: daemonRequestTimeout}}
}

// serves handles a new connection to the HTTPS port if it is for the API. Otherwise the connection stays as it was. t may
// be nil.
func (t *apiTunnel) serves(c *conn) bool {
	if t == nil || c == nil || t.handler.consoleDomain() == "" {
		return false
	}
	from := c.RemoteAddr() // This reads the PROXY header, with a deadline of its own.
	_ = c.SetReadDeadline(time.Now().Add(headerTime))
	hello, err := readFirstRecord(c)
	_ = c.SetReadDeadline(time.Time{})
	if err != nil {
		_ = c.Close()
		return true
	}
	c.read = hello
	if !asksForAPI(hello) {
		return false
	}
	manager, err := t.open(from)
	if errors.Is(err, errAPIOff) {
		return false // The client gets the console's certificate, and its error says what to turn on.
	}
	if err == nil {
		c.of.state(c, http.StateActive)
		t.relay(c, manager)
	}
	_ = c.Close()
	return true
}

// readFirstRecord returns at least the first TLS record, or the first bytes of another protocol.
func readFirstRecord(r io.Reader) ([]byte, error) {
	data := make([]byte, usualHello)
	n, err := io.ReadAtLeast(r, data, recordHeader)
	if err != nil || data[0] != handshakeRecord {
		return data[:n], err
	}
	size := recordHeader + int(binary.BigEndian.Uint16(data[3:]))
	if size <= n {
		return data[:n], nil
	}
	// The buffer grows only with the bytes that arrive.
	all := bytes.NewBuffer(data[:n])
	_, err = io.CopyN(all, r, int64(size-n))
	return all.Bytes(), err
}

// asksForAPI reports whether a ClientHello names the protocol or the server name of the API.
func asksForAPI(hello []byte) (asks bool) {
	if !bytes.Contains(hello, []byte(api.APIProtocol)) {
		return false // This spares nearly all clients a second parse.
	}
	inspect := func(info *tls.ClientHelloInfo) (*tls.Config, error) {
		asks = strings.EqualFold(info.ServerName, api.APIServerName) || slices.Contains(info.SupportedProtos, api.APIProtocol)
		return nil, io.EOF
	}
	_ = tls.Server(recordedConn{data: bytes.NewReader(hello)}, &tls.Config{GetConfigForClient: inspect}).Handshake() // It always fails.
	return asks
}

// recordedConn lets crypto/tls parse bytes that were read already, and discards its response.
type recordedConn struct {
	net.Conn
	data io.Reader
}

func (c recordedConn) Read(p []byte) (int, error)  { return c.data.Read(p) }
func (c recordedConn) Write(p []byte) (int, error) { return len(p), nil }

var errAPIOff = errors.New("the cluster does not serve its API on the console's domain")

// open returns a connection to the API of a manager.
func (t *apiTunnel) open(from net.Addr) (io.ReadWriteCloser, error) {
	r, err := http.NewRequestWithContext(context.Background(), http.MethodGet, "http://daemon"+APITunnelPath, nil)
	if err != nil {
		return nil, err
	}
	ip, _, _ := net.SplitHostPort(from.String())
	r.Host = t.handler.consoleDomain()
	r.Header = http.Header{"Connection": {"Upgrade"}, "Upgrade": {api.APIProtocol}, "X-Real-Ip": {ip}}
	resp, err := t.transport.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	if manager, ok := resp.Body.(io.ReadWriteCloser); ok && resp.StatusCode == http.StatusSwitchingProtocols {
		return manager, nil
	}
	_ = resp.Body.Close()
	if resp.StatusCode < http.StatusInternalServerError {
		return nil, errAPIOff
	}
	return nil, errors.New(resp.Status)
}

// relay copies in both directions until one side closes. TLS has its own message for closing only one direction.
func (t *apiTunnel) relay(client, manager io.ReadWriteCloser) {
	sent := make(chan struct{})
	go func() {
		defer close(sent)
		t.handler.relay(manager, client)
		_ = manager.Close()
	}()
	t.handler.relay(client, manager)
	_ = manager.Close()
	_ = client.Close()
	<-sent
}
