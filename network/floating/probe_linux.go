package floating

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Probe sends more requests and waits longer than a node that is acquiring a floating IP, because no client
// traffic is waiting for the result.
const (
	probes    = 3
	probeTime = 50 * time.Millisecond
)

// Probe checks the local network for IP addresses that are about to become floating IPs of the swarm, and
// returns the addresses that another machine is using. An address that this host cannot probe for counts as
// free, because the node that acquires it probes again.
func Probe(ctx context.Context, cfg Config, all []netip.Prefix) []api.TakenAddr {
	if cfg.Command != "" {
		return nil // Cloud routers reply for every address, so a probe would be meaningless.
	}
	here, err := hostAddrs()
	if err != nil {
		cfg.Log.Warn("cannot check whether the new floating IPs are already in use", zap.Error(err))
		return nil
	}
	taken := make([]api.TakenAddr, len(all))
	var asking sync.WaitGroup
	for i, p := range all {
		on, ok := interfaceIn(here, p)
		if !ok {
			continue
		}
		asking.Go(func() {
			mac, err := claimant(ctx, on, p.Addr())
			if err != nil {
				cfg.Log.Warn("cannot check whether a new floating IP is already in use", zap.Stringer("address", p), zap.Error(err))
			}
			taken[i] = api.TakenAddr{Addr: p, Interface: on.name, MAC: mac}
		})
	}
	asking.Wait()
	return slices.DeleteFunc(taken, func(t api.TakenAddr) bool { return t.MAC == "" })
}

// claimant returns the MAC address of the machine that is using an IP address, or "" if no machine replies.
func claimant(ctx context.Context, on iface, a netip.Addr) (string, error) {
	w, err := openWire(on, a)
	if err != nil {
		return "", err
	}
	defer w.Close()
	next := time.NewTimer(0)
	defer next.Stop()
	for asked := 0; ; {
		select {
		case <-ctx.Done():
			return "", ctx.Err()
		case m, ok := <-w.heard:
			if !ok {
				return "", nil // The interface went down.
			}
			if m.message == claims { // Ignore probes, because other nodes are probing for the same address at the same time.
				return m.from.String(), nil
			}
		case <-next.C:
			if asked++; asked > probes {
				return "", nil
			}
			if err := w.ask(); err != nil {
				return "", err
			}
			next.Reset(probeTime)
		}
	}
}
