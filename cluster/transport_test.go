package cluster

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/cluster/link"
)

// answerLate acts as a node that answers the first request after a stall, and answers no pings during the stall.
func answerLate(conn *tls.Conn, stall time.Duration, stalled func()) {
	const (
		preface       = 24
		settings      = "\x00\x00\x00\x04\x00\x00\x00\x00\x00"
		status200Last = "\x00\x00\x01\x01\x05\x00\x00\x00\x01\x88"
	)
	if _, err := io.ReadFull(conn, make([]byte, preface)); err != nil {
		return
	}
	closed := make(chan struct{})
	go func() {
		defer close(closed)
		_, _ = io.Copy(io.Discard, conn)
	}()
	_, _ = io.WriteString(conn, settings) // the client reports errors
	stalled()
	select {
	case <-time.After(stall):
		_, _ = io.WriteString(conn, status200Last)
	case <-closed:
	}
	<-closed
}

// TestSilentConnections checks how long a connection may stay silent before it is considered lost. A manager
// that has just joined connects to the leader before gossip has measured the link, and keeps that connection.
func TestSilentConnections(t *testing.T) {
	const far = 500 * time.Millisecond
	home := newAuthority(t, "c1")
	client := home.issue("m2", ca.RoleManager, time.Now()).ClientConfig(ProtocolHTTP, ca.Peer{})
	client.VerifyConnection = nil // synctest's fake clock is earlier than the validity of the certificates
	certificate, err := client.GetClientCertificate(&tls.CertificateRequestInfo{})
	if err != nil {
		t.Fatal(err)
	}
	server := &tls.Config{Certificates: []tls.Certificate{*certificate}, NextProtos: []string{ProtocolHTTP}, SessionTicketsDisabled: true}
	for name, c := range map[string]struct {
		kernel, gossip time.Duration // the round-trip times that the kernel and gossip measure; gossip only measures during the stall
		stall          time.Duration
		lostAfter      time.Duration // 0 if the request succeeds
	}{
		"short stall in a LAN":         {stall: 2 * time.Second},
		"lost host in a LAN":           {stall: time.Hour, lostAfter: 3 * time.Second},
		"only the kernel has measured": {kernel: far, stall: 10 * time.Second},
		"gossip measures later":        {gossip: far, stall: 10 * time.Second},
		"lost host far away":           {kernel: far, stall: time.Hour, lostAfter: 14 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				here, there := net.Pipe()
				defer there.Close()
				var measured atomic.Int64
				go answerLate(tls.Server(there, server), c.stall, func() {
					time.AfterFunc(1500*time.Millisecond, func() { measured.Store(int64(c.gossip)) })
				})
				transport := NewTransport(func(ctx context.Context, _ string) (*tls.Conn, error) {
					return clientTLS(ctx, here, "leader", client)
				})
				transport.Over(func() link.Link { return link.Link{RoundTrip: time.Duration(measured.Load())} })
				transport.roundTrip = func(net.Conn) time.Duration { return c.kernel }
				request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "https://leader/", nil)
				if err != nil {
					t.Fatal(err)
				}
				began := time.Now()
				response, err := transport.RoundTrip(request)
				if err == nil {
					response.Body.Close()
				}
				switch took := time.Since(began); {
				case c.lostAfter == 0 && err != nil:
					t.Errorf("failed after %s: %v", took, err)
				case c.lostAfter > 0 && (err == nil || took != c.lostAfter || !strings.Contains(err.Error(), "connection lost")):
					t.Errorf("got %v after %s, want a lost connection after %s", err, took, c.lostAfter)
				}
			})
		})
	}
}
