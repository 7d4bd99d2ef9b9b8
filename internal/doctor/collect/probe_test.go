package collect

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/shoal-cluster/shoal/cluster"
	"github.com/shoal-cluster/shoal/cluster/ca"
	"github.com/shoal-cluster/shoal/internal/doctor"
)

func TestSlowHandshakeIsNoBlockedPort(t *testing.T) {
	// The kernel accepts connections for this listener, and nothing reads them.
	silent, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	for want, timeout := range map[string]time.Duration{doctor.OpenButSilent: time.Second, "no answer": 0} {
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		_, _, err := cluster.Dialer{}.DialJoin(ctx, silent.Addr().String(), ca.Token{})
		cancel()
		if err == nil {
			t.Fatal("the handshake has succeeded")
		}
		if got := peerProblem(err); got != want {
			t.Errorf("%v: %q, want %q", err, got, want)
		}
	}
}
