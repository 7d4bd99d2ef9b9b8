package pathcheck

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/network/netkit"
)

// resendEvery is the interval at which UDP probes are sent until a probe arrives.
const resendEvery = 20 * time.Millisecond

// Listen opens a TCP port in the endpoint's namespace. The kernel completes handshakes even if Accept is
// never called.
func (e *Endpoint) Listen(ctx context.Context, port uint16) (ln net.Listener, err error) {
	err = e.inside(func() error {
		ln, err = new(net.ListenConfig).Listen(ctx, "tcp4", netip.AddrPortFrom(e.Addr, port).String())
		return err
	})
	return ln, err
}

// Connect opens a TCP connection from the endpoint and closes it again. Success shows that packets pass in
// both directions.
func (e *Endpoint) Connect(ctx context.Context, to netip.AddrPort) error {
	return e.inside(func() error {
		var dialer net.Dialer
		conn, err := dialer.DialContext(ctx, "tcp4", to.String())
		if err != nil {
			return err
		}
		return conn.Close()
	})
}

// ReachesHost sends UDP probes to a port of the host until a probe has passed the host's firewall or ctx is
// canceled. The process that owns the port does not need to reply. ReachesHost requires CAP_NET_RAW.
func (e *Endpoint) ReachesHost(ctx context.Context, to netip.AddrPort) (bool, error) {
	host, err := netkit.OpenProbes(ctx)
	if err != nil {
		return false, err
	}
	defer host.Close()
	var own *netkit.Probes
	err = e.inside(func() error {
		own, err = netkit.OpenProbes(ctx)
		return err
	})
	if err != nil {
		return false, fmt.Errorf("in the test namespace: %w", err)
	}
	defer own.Close()
	id := netkit.NewProbeID()
	for !host.Heard(id, 0) {
		own.Send(to, id, 0)
		if !notify.Sleep(ctx, resendEvery) {
			break
		}
	}
	return host.Heard(id, 0), nil
}
