package daemon

import (
	"context"
	"sync"

	"go.uber.org/zap"

	"shoal/cluster/ca"
	"shoal/cluster/membership"
	"shoal/cluster/nodenet"
	"shoal/cluster/session"
	"shoal/internal/api"
	"shoal/internal/notify"
	"shoal/network/floating"
	"shoal/network/inuse"
	"shoal/network/netkit"
	"shoal/task/docker"
)

// describer keeps this node's description at the managers up to date.
type describer struct {
	id          membership.Identity
	features    []api.Feature
	engine      *docker.Executor
	credentials *ca.Credentials
	renewed     <-chan struct{}
	net         network
	networkless string
	inUse       *inuse.Watcher
	floating    *floating.Holder
	nodenet     *nodenet.Network
	outbox      *session.Outbox
	log         *zap.Logger
}

// features returns what this daemon can do, among it where it serves metrics.
func features(metricsAddr string, routing *mesh, log *zap.Logger) []api.Feature {
	all := api.Features()
	if routing.holds {
		all = append(all, api.FeatureWake)
	}
	if routing.networkless == "" {
		if err := netkit.CheckIPv6(); err != nil {
			log.Info("containers of this node get no IPv6 addresses", zap.NamedError("why", err))
		} else {
			all = append(all, api.FeatureIPv6)
		}
	}
	if metricsAddr != "" {
		all = append(all, api.MetricsFeature(metricsAddr))
	}
	return all
}

func (d *describer) run(ctx context.Context) error {
	words := make(chan docker.EngineStatus)
	var watch sync.WaitGroup
	defer watch.Wait()
	watch.Go(func() {
		docker.WatchHealth(ctx, d.engine, d.log, func(w docker.EngineStatus) {
			select {
			case words <- w:
			case <-ctx.Done():
			}
		})
	})
	ipv6 := notify.NewChan()
	watch.Go(func() {
		if err := netkit.WatchIPv6(ctx, ipv6.Notify); ctx.Err() == nil {
			d.log.Warn("cannot watch this host's IPv6 addresses; changes are noticed late", zap.Error(err))
		}
	})
	h := session.Hello{Addr: d.id.AdvertiseAddr, DataPath: d.id.DataPathAddr, Networkless: d.networkless, Features: d.features}
	known, looked, held := false, false, d.networkless != ""
	for {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case w := <-words:
			known = true
			describeEngine(&h, w)
		case <-d.renewed:
		case <-d.net.WireGuardChanged():
		case <-d.nodenet.EndpointsChanged():
		case <-ipv6:
			d.describeSecond(&h)
		case <-d.inUse.Changed:
			looked = true
			d.describeSecond(&h)
		case <-d.floating.Changed:
			held = true
			d.describeSecond(&h)
		}
		if !known || !looked || !held {
			continue // the first description must be complete
		}
		h.Description.TLSInfo, h.WireGuard, h.Ranges = d.credentials.TLSInfo(), d.net.WireGuard(), d.inUse.Ranges()
		h.HostAddrs, h.HeldAddrs = d.floating.HostAddrs(), d.floating.HeldAddrs()
		h.Endpoints = d.nodenet.Endpoints()
		d.outbox.Hello(h) // sent only if it differs from the last one
	}
}

// describeSecond adds the addresses of the other IP version. After an error, the last ones stay.
func (d *describer) describeSecond(h *session.Hello) {
	second, err := d.id.Second()
	if err != nil {
		d.log.Warn("cannot find this node's address of the other IP version", zap.Error(err))
		return
	}
	h.Second = second
}

// describeEngine adds an engine's status to the description. The engine's last
// description stays until there is a new one.
func describeEngine(h *session.Hello, e docker.EngineStatus) {
	h.EngineSilent, h.EngineError = e.Problem()
	if e.Description != nil {
		h.Description = *e.Description
	}
}
