package underlay

import (
	"errors"
	"net"
	"net/netip"
	"testing"
	"time"

	"golang.zx2c4.com/wireguard/conn"

	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

func TestBothIPVersionsInTurn(t *testing.T) {
	t.Parallel()
	host := testbed.Start(t, 1, testbed.WithoutEngines()).Host(0)
	for _, address := range []string{"fd00::1/128", "fd00::2/128"} {
		testbed.Must(t, host.Run(t.Context(), "ip", "address", "add", address, "dev", "lo", "nodad"))
		// Even with nodad, the kernel adds the local route in the background, and drops packets until then.
		testbed.Eventually(t, patience, func() error {
			if testbed.Must(t, host.Run(t.Context(), "ip", "-6", "route", "show", "table", "local", address)) == "" {
				return errors.New("no local route for " + address)
			}
			return nil
		})
	}
	b := newBind(notify.NewChan())
	var listeners []*net.UDPConn
	check(t, host.OnNetwork(func() error {
		for _, at := range []string{"127.0.0.1:7001", "[fd00::1]:7002", "127.0.0.1:7003", "[fd00::2]:7004"} {
			l := must(net.ListenUDP("udp", net.UDPAddrFromAddrPort(netip.MustParseAddrPort(at))))
			t.Cleanup(func() { _ = l.Close() })
			listeners = append(listeners, l)
		}
		_, _, err := b.Open(port)
		return err
	}))
	defer b.Close()
	for range 10 {
		for _, l := range listeners {
			check(t, b.Send([][]byte{{1}}, must(b.ParseEndpoint(l.LocalAddr().String()))))
			check(t, l.SetDeadline(time.Now().Add(patience)))
			if _, from, err := l.ReadFromUDPAddrPort(make([]byte, 1)); err != nil || from.Port() != port {
				t.Fatalf("the packet to %s came from %s: %v", l.LocalAddr(), from, err)
			}
		}
	}
}

// TestABatchThatCannotBeSplitIsLost checks that a batch of coalesced packets that cannot be split is dropped
// without an error. wireguard-go pauses after each receive error, and stops receiving after ten errors.
func TestABatchThatCannotBeSplitIsLost(t *testing.T) {
	for cause, want := range map[error]error{errors.New("splitting coalesced packet resulted in overflow"): nil, net.ErrClosed: net.ErrClosed} {
		receive := newBind(notify.NewChan()).receiveUDP(func([][]byte, []int, []conn.Endpoint) (int, error) { return 0, cause })
		if n, err := receive(nil, nil, nil); n != 0 || !errors.Is(err, want) {
			t.Errorf("%v: %d packets and error %v, want %v", cause, n, err, want)
		}
	}
}
