package floating

import (
	"context"
	"net/netip"
	"slices"
	"sync"
	"time"

	"go.uber.org/zap"

	"shoal/internal/api"
)

// A probe asks more often and waits longer than a node that takes an address: no client waits for it.
const (
	probes    = 3
	probeTime = 50 * time.Millisecond
)

// Probe asks the link for addresses that the swarm is about to get, and returns those that another machine has. An
// address that this host cannot ask for counts as free: its holder asks again.
func Probe(ctx context.Context, cfg Config, all []netip.Prefix) []api.TakenAddr {
	if cfg.Command != "" {
		return nil // routers of clouds answer for every address
	}
	here, err := hostAddrs()
	if err != nil {
		cfg.Log.Warn("cannot ask the link for new addresses", zap.Error(err))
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
				cfg.Log.Warn("cannot ask the link for a new address", zap.Stringer("address", p), zap.Error(err))
			}
			taken[i] = api.TakenAddr{Addr: p, Interface: on.name, MAC: mac}
		})
	}
	asking.Wait()
	return slices.DeleteFunc(taken, func(t api.TakenAddr) bool { return t.MAC == "" })
}

// claimant returns the hardware address of the machine that has an address; "" if none answers.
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
				return "", nil // the interface went down
			}
			if m.message == claims { // other nodes ask at the same time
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
