package router

import (
	"bytes"
	"crypto/tls"
	"net"
	"strings"
	"testing"
	"testing/iotest"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// writtenConn keeps what a TLS client writes, and never answers.
type writtenConn struct {
	net.Conn
	bytes.Buffer
}

func (c *writtenConn) Write(p []byte) (int, error) { return c.Buffer.Write(p) }
func (c *writtenConn) Read([]byte) (int, error)    { return 0, net.ErrClosed }

func TestOnlyClientsOfTheAPIArePassedOn(t *testing.T) {
	long := strings.Repeat("x", 255)
	for _, c := range []struct {
		name      string
		protocols []string
		want      bool
	}{
		{"ops.test", []string{"h2", "http/1.1"}, false},
		{"ops.test", []string{api.APIProtocol, "http/1.1"}, true},
		{"ops.test", []string{long, long, long, long, long, long, long, long, api.APIProtocol}, true},
		{api.APIServerName, nil, true},
		{api.APIProtocol + ".example.com", []string{api.APIProtocol + "2"}, false},
	} {
		conn := &writtenConn{}
		_ = tls.Client(conn, &tls.Config{ServerName: c.name, NextProtos: c.protocols}).Handshake() // No server answers.
		hello, err := readFirstRecord(iotest.HalfReader(bytes.NewReader(conn.Bytes())))
		if err != nil || !bytes.HasPrefix(conn.Bytes(), hello) || asksForAPI(hello) != c.want {
			t.Errorf("%s with %d protocols: %t, %v; want %t", c.name, len(c.protocols), asksForAPI(hello), err, c.want)
		}
	}
	const plain = "GET /" + api.APIProtocol + " HTTP/1.1\r\n\r\n"
	if data, err := readFirstRecord(strings.NewReader(plain)); err != nil || string(data) != plain || asksForAPI(data) {
		t.Errorf("plain HTTP: %q, %v", data, err)
	}
}
