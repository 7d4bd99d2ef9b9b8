package membership

import (
	"fmt"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/rpc"
)

func TestWhyNoRoute(t *testing.T) {
	for _, c := range []struct{ own, manager, want string }{
		{"2001:db8::2", "192.0.2.1", "has no IPv4 address: specify an IPv6 address"},
		{"192.0.2.2", "2001:db8::1", "has no IPv6 address: specify an IPv4 address"},
		{"2001:db8::2", "2001:db8::1:2377", "cannot reach 2001:db8::1:2377: network is unreachable"},
	} {
		err := &net.OpError{Op: "dial", Net: "udp", Addr: &net.UDPAddr{IP: net.ParseIP(c.manager), Port: 2377}, Err: syscall.ENETUNREACH}
		if got := whyNoRoute(err, []local{{"eth0", netip.MustParseAddr(c.own)}}); !strings.Contains(got, c.want) {
			t.Errorf("from %s to %s: %s", c.own, c.manager, got)
		}
		if got := leaderOutOfReach(err).Error(); !strings.Contains(got, "this is the leader's address") {
			t.Errorf("the leader at %s: %s", c.manager, got)
		}
	}
}

func TestLeadersRefusalStandsAlone(t *testing.T) {
	answer := &rpc.AnswerError{Kind: errdefs.ErrFailedPrecondition, Text: "node h3 has IPv6 alone"}
	if err := joinError(fmt.Errorf("192.0.2.1:2377: %w", answer)); err.Error() != answer.Text || !errdefs.IsFailedPrecondition(err) {
		t.Error(err)
	}
}
