package cluster

import (
	"crypto/x509"
	"strings"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster/ca"
)

func TestWrongClocksAreNamed(t *testing.T) {
	a := newAuthority(t, "c1")
	client := NewPort(PortConfig{Credentials: a.issue("w1", ca.RoleWorker, time.Now())})
	server := startPort(t, PortConfig{Credentials: a.issue("m1", ca.RoleManager, time.Now().Add(-ca.DefaultNodeValidity-time.Minute))})
	_, err := client.Dial(t.Context(), server.Addr().String(), ProtocolHTTP, ca.Peer{})
	if err == nil || !strings.Contains(err.Error(), "has expired, or the clock of this machine is ahead") {
		t.Errorf("an expired certificate: %v", err)
	}
	// A machine that joins still checks the start date.
	early := x509.CertificateInvalidError{Reason: x509.Expired, Cert: &x509.Certificate{NotBefore: time.Now().Add(time.Hour)}}
	if err := explainHandshake(early, time.Now()); !strings.Contains(err.Error(), "the clock of this machine is behind") {
		t.Errorf("a certificate that has not begun: %v", err)
	}
}

// TestClockInThePast connects two nodes whose certificates were issued after the time of their clocks.
func TestClockInThePast(t *testing.T) {
	a := newAuthority(t, "c1")
	server := startPort(t, PortConfig{Credentials: a.issue("m1", ca.RoleManager, time.Now().Add(24*time.Hour))})
	echo(t, server.listeners[ProtocolHTTP], "hello")
	connects := func(credentials *ca.Credentials) bool {
		for range 50 {
			conn, err := NewPort(PortConfig{Credentials: credentials}).Dial(t.Context(), server.Addr().String(), ProtocolHTTP, ca.Peer{})
			if err != nil {
				continue
			}
			line, _ := says(conn)
			_ = conn.Close()
			if line == "hello" {
				return true
			}
		}
		return false
	}
	if !connects(a.issue("w1", ca.RoleWorker, time.Now().Add(365*24*time.Hour))) {
		t.Error("a certificate that has not begun is refused")
	}
	if !connects(a.issue("w2", ca.RoleWorker, time.Now())) {
		t.Error("a valid certificate is refused after one that had not begun")
	}
	if connects(a.issue("w3", ca.RoleWorker, time.Now().Add(-ca.DefaultNodeValidity-time.Minute))) {
		t.Error("an expired certificate is accepted")
	}
}

func TestHandshakeTimeoutFollowsRoundTrip(t *testing.T) {
	for roundTrip, want := range map[time.Duration]time.Duration{
		0:                      5 * time.Second,
		time.Millisecond:       5 * time.Second,
		500 * time.Millisecond: 16 * time.Second,
		time.Minute:            16 * time.Second,
	} {
		if got := handshakeTimeout(roundTrip); got != want {
			t.Errorf("round trip %s: got %s, want %s", roundTrip, got, want)
		}
	}
}
