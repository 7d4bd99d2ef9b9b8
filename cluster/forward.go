package cluster

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"strings"

	"shoal/cluster/ca"
)

// In ProtocolForward, the client sends a line with the node ID of a manager, or an empty one for any. The
// node answers with an empty line and passes all further bytes between the two, or with a line that says
// why not. The client then does its handshake with the manager, so the node reads nothing of what they say.

// maxLine bounds these lines, in bytes.
const maxLine = 512

// ErrNoForward means that a node does not offer ProtocolForward.
var ErrNoForward = errors.New("it does not forward to managers")

// Via is the node that answered at an address.
type Via struct {
	NodeID string
	Addr   netip.AddrPort // that a name was resolved to
}

// ViaOf returns the node at the other end of a connection that this node opened.
func ViaOf(conn *tls.Conn) Via {
	id, _ := ca.CertificateIdentity(conn.ConnectionState().PeerCertificates[0]) // verified in the handshake
	at, _ := netip.ParseAddrPort(conn.RemoteAddr().String())
	return Via{id.NodeID, at}
}

// DialThrough connects to a manager through the node at addr; to any if managerID is "". outer verifies
// that node for ProtocolForward, and inner the manager.
func DialThrough(ctx context.Context, addr, managerID string, outer, inner *tls.Config) (*tls.Conn, Via, error) {
	stream, err := dialTLS(ctx, addr, outer)
	if err != nil {
		if strings.Contains(err.Error(), "no application protocol") { // crypto/tls has no type for alerts that it receives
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

// WriteLine sends a line of ProtocolForward.
func WriteLine(w io.Writer, text string) error {
	_, err := io.WriteString(w, strings.ReplaceAll(text[:min(len(text), maxLine)], "\n", "; ")+"\n")
	return err
}

// ReadLine receives a line of ProtocolForward, and no byte after it.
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
	return "", errors.New("the line is too long")
}
