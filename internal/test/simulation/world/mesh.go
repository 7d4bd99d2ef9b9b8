package world

import (
	"context"
	"sync"
	"sync/atomic"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/daemon"
	"github.com/shoal-cluster/shoal/lb"
	"github.com/shoal-cluster/shoal/lb/route"
	"github.com/shoal-cluster/shoal/lb/router"
	"github.com/shoal-cluster/shoal/network/netkit"
)

// Mesh is a host's routing mesh and reverse proxy. Like the real ones, it keeps its table while no daemon runs.
type Mesh struct {
	host     *Host
	counters counters
	turn     atomic.Int64 // counts the clients, so that each one gets the next backend

	mu     sync.Mutex
	table  lb.Table
	routes *route.Table  // nil until a client needs the routes of the current table
	config router.Config // from the daemon that started last
}

// Table returns the table that the host's daemon has set last.
func (m *Mesh) Table() lb.Table {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.table
}

func (m *Mesh) set(table lb.Table) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.table, m.routes = table, nil
}

// routeOf returns the first HTTP route to a service, or nil.
func (m *Mesh) routeOf(serviceID string) *route.Route {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.routes == nil {
		var services []route.Service
		for _, s := range m.table.HTTP {
			services = append(services, s.Service)
		}
		m.routes, _ = route.Compile(services) // The real reverse proxy also leaves out the routes that have problems.
	}
	for _, r := range m.routes.Routes() {
		if r.Service == serviceID {
			return r
		}
	}
	return nil
}

// reset forgets everything, as a reboot does.
func (m *Mesh) reset() {
	m.set(lb.Table{})
	m.counters.reset()
}

// kernelPlane is a daemon's access to its host's Mesh. It implements daemon.KernelPlane.
type kernelPlane struct{ process *process }

func (k kernelPlane) Apply(_ context.Context, change lb.Change) error {
	if !k.process.wait() {
		return errKilled
	}
	k.process.host.Mesh.set(change.Table)
	return nil
}

func (k kernelPlane) Clear(ctx context.Context) error { return k.Apply(ctx, lb.Change{}) }
func (kernelPlane) Differs() (string, error)          { return "", nil }

// Flows lists the connections of clients to the host's tasks, in place of the kernel's connection tracking.
func (k kernelPlane) Flows(do func(netkit.Flow)) error {
	k.process.host.Mesh.counters.flows(do)
	return nil
}

// reverseProxy implements daemon.ReverseProxy. It has the same table as the kernel.
type reverseProxy struct{ kernelPlane }

func (p *process) newRouter(config router.Config) daemon.ReverseProxy {
	m := p.host.Mesh
	m.mu.Lock()
	defer m.mu.Unlock()
	m.config = config
	return reverseProxy{kernelPlane{p}}
}

func (reverseProxy) LeftTo() string            { return "" }
func (reverseProxy) Holds(string, uint16) bool { return false }

func (reverseProxy) AwaitCertificates() {}

func (reverseProxy) SetCertificates(context.Context, api.TLSCertificates) error { return nil }

func (reverseProxy) Run(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
}

func (r reverseProxy) Stats(context.Context) ([]router.RouteStats, error) {
	return r.process.host.Mesh.counters.stats(), nil
}

func (r reverseProxy) Traffic(_ context.Context, q api.RouteQuestion) ([]api.RouteTraffic, error) {
	return r.process.host.Mesh.counters.traffic(q), nil
}

func (r reverseProxy) Status(context.Context) (api.ProxyStatus, error) {
	table := r.process.host.Mesh.Table()
	return api.ProxyStatus{Started: len(table.HTTP) > 0 || table.Console != ""}, nil
}
