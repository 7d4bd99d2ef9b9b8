package cluster

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/ca"
)

// ProtocolForward lets a client reach a manager through another node. The client sends a line with the
// manager's node ID, or an empty line for any manager. The forwarding node either replies with an empty line
// and then relays all bytes between client and manager, or replies with a line that gives the reason for
// refusing. The client then performs its own TLS handshake with the manager, so the forwarding node cannot
// read the traffic.

// maxLine is the maximum length of a ProtocolForward line, in bytes.
const maxLine = 512

// ErrNoForward means that a node does not offer ProtocolForward.
var ErrNoForward = errors.New("the node does not forward connections to managers")

// Via identifies the node that accepted an outgoing connection.
type Via struct {
	NodeID string
	Addr   netip.AddrPort // the node's IP address and port, after any host name was resolved
}

// ViaOf returns the node at the other end of a connection that this node opened.
func ViaOf(conn *tls.Conn) Via {
	// The certificate was verified during the TLS handshake.
	id, _ := ca.CertificateIdentity(conn.ConnectionState().PeerCertificates[0])
	at, _ := netip.ParseAddrPort(conn.RemoteAddr().String())
	return Via{id.NodeID, at}
}

// DialThrough connects to a manager through the forwarding node at addr. If managerID is "", any manager is
// accepted. The outer TLS config verifies the forwarding node for ProtocolForward, and the inner TLS config
// verifies the manager.
func (d Dialer) DialThrough(ctx context.Context, addr, managerID string, outer, inner *tls.Config) (*tls.Conn, Via, error) {
	stream, err := d.dialTLS(ctx, addr, outer)
	if err != nil {
		// Match on the error text, because crypto/tls exports no error type for the alerts that it receives.
		if strings.Contains(err.Error(), "no application protocol") {
			err = fmt.Errorf("connect to %s: %w", addr, ErrNoForward)
		}
		return nil, Via{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, 2*handshakeTime)
	defer cancel()
	via := ViaOf(stream)
	stop := context.AfterFunc(ctx, func() { _ = stream.NetConn().Close() })
	refusal := ""
	if err = WriteLine(stream, managerID); err == nil {
		refusal, err = ReadLine(stream)
	}
	if !stop() {
		err = ctx.Err()
	} else if refusal != "" {
		err = errors.New(refusal)
	}
	if err != nil {
		_ = stream.NetConn().Close()
		return nil, via, fmt.Errorf("connect to a manager through %s: %w", addr, err)
	}
	conn, err := clientTLS(ctx, stream, "a manager through "+addr, inner)
	return conn, via, err
}

// DialThrough is Dialer.DialThrough on the operating system's network, which is the only network that
// WireGuard can use.
func DialThrough(ctx context.Context, addr, managerID string, outer, inner *tls.Config) (*tls.Conn, Via, error) {
	return Dialer{}.DialThrough(ctx, addr, managerID, outer, inner)
}

// WriteLine sends a line of ProtocolForward.
func WriteLine(w io.Writer, text string) error {
	_, err := io.WriteString(w, strings.ReplaceAll(text[:min(len(text), maxLine)], "\n", "; ")+"\n")
	return err
}

// ReadLine reads one ProtocolForward line without consuming any bytes after it.
func ReadLine(r io.Reader) (string, error) {
	var line []byte
	for b := make([]byte, 1); len(line) <= 2*maxLine; line = append(line, b[0]) {
		if _, err := io.ReadFull(r, b); err != nil {
			return "", err
		}
		if b[0] == '\n' {
			return string(line), nil
		}
	}
	return "", errors.New("a line of the forwarding protocol is too long")
}
