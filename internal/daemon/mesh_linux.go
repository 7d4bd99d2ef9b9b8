package daemon

import (
	"context"
	"fmt"
	"strings"

	"go.uber.org/zap"
	"golang.org/x/sync/errgroup"

	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/lb"
	"github.com/shoal-cluster/shoal/lb/nft"
	"github.com/shoal-cluster/shoal/lb/proxy"
	"github.com/shoal-cluster/shoal/network/netkit"
)

// The data planes for published ports.
const (
	planeAuto  = "auto"
	planeNFT   = "nft"
	planeProxy = "proxy"
)

// choosePlane chooses the data plane for published ports. In auto mode it prefers nftables, and falls back to
// the userspace proxy if the kernel does not support nftables.
func choosePlane(want, networkless string, log *zap.Logger) (string, error) {
	switch {
	case want == planeNFT && networkless != "":
		return "", fmt.Errorf("--data-plane nft is not possible on this node: %s; grant the daemon this capability, or choose auto or proxy", networkless)
	case want != planeAuto:
		return want, nil
	case networkless != "":
		return planeProxy, nil
	}
	missing, err := netkit.MissingFeatures()
	if err != nil {
		log.Warn("cannot test the kernel's features; using nftables", zap.Error(err))
	}
	for module, why := range missing {
		if strings.HasPrefix(module, "nf") { // Only the netfilter modules matter here. The other modules are for overlay networks.
			log.Warn("published ports are served in userspace, as nftables does not work here", zap.String("module", module), zap.String("reason", why))
			return planeProxy, nil
		}
	}
	return planeNFT, nil
}

// mesh is a node's routing mesh. The kernel serves all the published ports that it can, and a userspace proxy
// serves the remaining ports.
type mesh struct {
	*lb.Mesh
	networkless string      // why this node does not support cluster networks; "" if it does
	replacedBy  KernelPlane // nil if the real kernel is used
	user        *proxy.Plane
	http        ReverseProxy
	asked       *notify.Set // IDs of services that are scaled to zero and that clients are trying to connect to
	holds       bool        // whether connections to services scaled to zero can be held until a task starts

	// Run keeps the kernel's part of the routing mesh in its configured state. The userspace proxy runs for
	// the lifetime of the process instead, so that a change of the node's role does not interrupt
	// connections.
	Run func(ctx context.Context) error
}

// userspace returns a function that reports whether the userspace proxy, instead of the kernel, serves a
// published port.
func userspace(plane string) func(lb.Port) bool {
	return func(p lb.Port) bool { return plane == planeProxy || p.ProxyProtocol }
}

// newMesh returns a node's routing mesh. If plane is not nil, it takes the place of the kernel and the userspace proxy.
func newMesh(dataPlane, networkless string, plane KernelPlane, user *proxy.Plane, http ReverseProxy, asked *notify.Set, log *zap.Logger) *mesh {
	if plane != nil {
		tables := lb.New(lb.Compile, plane, routesPlane{http})
		return &mesh{Mesh: tables, replacedBy: plane, user: user, http: http, asked: asked, holds: true, Run: waitUntilCanceled}
	}
	if networkless != "" {
		return &mesh{Mesh: lb.New(lb.CompileRelay, user), networkless: networkless, user: user, http: http, asked: asked, holds: true, Run: waitUntilCanceled}
	}
	left := userspace(dataPlane)
	hold, err := netkit.HoldRule()
	if err != nil {
		log.Info("this node prevents scaling to zero: services with a range such as shoal.autoscale=0-5 keep one replica", zap.NamedError("why", err))
	}
	var run []func(context.Context) error
	kernel := func(f netkit.Family) []lb.Plane {
		takes := func(p lb.Port) bool { return !left(p) }
		plane, meter := nft.New(nft.Config{Family: f, Takes: takes, Hold: hold, Ask: asked.Add, Log: log}), nft.NewMeter(f, log, takes)
		run = append(run, plane.Run, meter.Run)
		return []lb.Plane{plane, meter}
	}
	// The userspace proxy and the built-in reverse proxy accept both IPv4 and IPv6 clients, and connect to
	// tasks over IPv4.
	all := lb.New(lb.Compile, append(kernel(netkit.IPv4), user, routesPlane{http})...)
	all = all.WithIPv6(user.BesideIPv6(kernel(netkit.IPv6)...)...).WithTunnels(netkit.CarriesIPv6)
	return &mesh{Mesh: all, user: user, http: http, asked: asked, holds: hold != nil, Run: func(ctx context.Context) error {
		g, ctx := errgroup.WithContext(ctx)
		for _, r := range run {
			g.Go(func() error { return r(ctx) })
		}
		return g.Wait()
	}}
}

// routesPlane adapts the built-in reverse proxy to the data plane interface. It never reports drift from the
// load balancing table: if the proxy cannot serve a route, the cause is that something else uses its ports.
type routesPlane struct{ lb.Plane }

func (routesPlane) Differs() (string, error) { return "", nil }

// forwardAsked calls wake with the services that are scaled to zero and that clients are trying to connect
// to, until ctx is canceled.
func (m *mesh) forwardAsked(ctx context.Context, wake func(services []string)) error {
	for {
		select {
		case <-m.asked.Ready:
			wake(m.asked.Take())
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
