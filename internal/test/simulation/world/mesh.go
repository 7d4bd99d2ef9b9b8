package world

import (
	"context"
	"sync"

	"shoal/cluster/api"
	"shoal/internal/daemon"
	"shoal/lb"
	"shoal/lb/router"
)

// Mesh is a host's routing mesh and reverse proxy. Like the real ones, it keeps its table while no daemon runs.
type Mesh struct {
	host *Host

	mu     sync.Mutex
	table  lb.Table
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
	m.table = table
}

// reset forgets everything, as a reboot does.
func (m *Mesh) reset() { m.set(lb.Table{}) }

// kernelPlane is a daemon's access to its host's Mesh. It implements lb.Plane.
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

func (reverseProxy) Run(ctx context.Context) error {
	<-ctx.Done()
	return ctx.Err()
}

func (reverseProxy) Stats(context.Context) ([]router.RouteStats, error) {
	return []router.RouteStats{}, nil
}

func (reverseProxy) Traffic(context.Context, api.RouteQuestion) ([]api.RouteTraffic, error) {
	return nil, nil
}
