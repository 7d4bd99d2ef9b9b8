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
	// Without any time, the client gives up before it has connected, as it does at a blocked port.
	for isOpen, timeout := range map[bool]time.Duration{true: time.Second, false: 0} {
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		_, _, err := cluster.Dialer{}.DialJoin(ctx, silent.Addr().String(), ca.Token{})
		cancel()
		if err == nil {
			t.Fatal("the handshake has succeeded")
		}
		want := doctor.Probe{Tried: true, Error: "no answer", IsOpen: isOpen}
		if got := failedTCP(err); got != want {
			t.Errorf("%v: %+v, want %+v", err, got, want)
		}
	}
}
