package lb

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// holdingPlane is a data plane that follows whether TCP port 8080 holds connections.
type holdingPlane struct {
	Plane
	t    *testing.T
	held atomic.Bool
}

func (p *holdingPlane) Apply(_ context.Context, c Change) error {
	for _, port := range c.New.Ports {
		if port.Published == 8080 {
			p.held.Store(port.Held)
		}
	}
	if slices.ContainsFunc(c.Table.Ports, func(port Port) bool { return port.Held && port.Published != 8080 }) {
		p.t.Errorf("other ports hold connections: %+v", c.Table.Ports)
	}
	return nil
}

func TestPortsHoldConnections(t *testing.T) {
	const serving api.Recovery = "serving"
	const starting, possible = api.RecoveryStarting, api.RecoveryPossible
	for name, c := range map[string]struct {
		states []api.Recovery // one each second
		holds  time.Duration  // after the last state
	}{
		"update":           {[]api.Recovery{serving, starting}, StartTime},
		"unrelated change": {[]api.Recovery{serving, starting, starting}, StartTime - time.Second},
		"restart":          {[]api.Recovery{serving, possible, starting}, StartTime},
		"no restart":       {[]api.Recovery{serving, possible}, DecideTime},
		"failed start":     {[]api.Recovery{serving, starting, possible}, DecideTime},
		"back":             {[]api.Recovery{serving, starting, serving}, 0},
		"stopped":          {[]api.Recovery{serving, starting, api.RecoveryNone}, 0},
		"first start":      {[]api.Recovery{starting, starting}, 0},
		"silent node":      {[]api.Recovery{serving, api.RecoveryNodeSilent}, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			plane := &holdingPlane{t: t}
			mesh := New(Compile, plane)
			for _, recovery := range c.states {
				time.Sleep(time.Second)
				state := small()
				if e := state.Endpoints["front"]; recovery != serving {
					e.Backends, e.Recovery = nil, recovery
				}
				if err := mesh.Set(t.Context(), state); err != nil {
					t.Fatal(err)
				}
			}
			began := time.Now()
			for plane.held.Load() && time.Since(began) < time.Hour {
				time.Sleep(time.Second)
				synctest.Wait()
			}
			if got := time.Since(began); got != c.holds {
				t.Errorf("%s: held for %s, want %s", name, got, c.holds)
			}
		})
	}
}
