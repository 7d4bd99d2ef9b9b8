package volumes

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/internal/test/simulation/engine"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// stopDelay is how long after an operation a node may still be asked to stop a task for it. The leader first waits
// until all nodes have stopped sending connections to the task.
const stopDelay = 15 * time.Second

// stops tells the checkers of other areas that the services of a volume stop while their data is exchanged.
type stops struct {
	ends     map[string]func() // the functions that end the facts, by service name
	neededAt time.Time
}

// stopsTasks reports whether a volume is in a state in which its tasks must not run.
func stopsTasks(v *api.Volume) bool {
	op := v.Operation
	return len(v.Conflict) > 0 || op != nil && (op.Phase == api.PhaseStopping || op.Phase == api.PhaseArriving)
}

func (l *ledger) allowStops(r *play.Run, view *store.View, v *api.Volume) {
	if l.stops.ends == nil {
		l.stops.ends = map[string]func(){}
	}
	l.stops.neededAt = time.Now()
	for _, id := range v.Services {
		if s, ok := view.Services.Get(id); ok && l.stops.ends[s.Spec.Name] == nil {
			l.stops.ends[s.Spec.Name] = r.Facts.Begin(play.Fact{Kind: play.StopAsked, Service: s.Spec.Name})
		}
	}
}

// endStopFacts returns the work that ends the facts of allowStops when the tasks in question have stopped.
func (a *area) endStopFacts(r *play.Run) func(context.Context) {
	return func(ctx context.Context) {
		for world.Sleep(ctx, 2*time.Second) {
			a.mu.Lock()
			ledgers := slices.Collect(maps.Values(a.ledgers))
			ledgers = slices.DeleteFunc(ledgers, func(l *ledger) bool { return len(l.stops.ends) == 0 })
			a.mu.Unlock()
			for _, l := range ledgers {
				a.endStops(r, l)
			}
		}
	}
}

func (a *area) endStops(r *play.Run, l *ledger) {
	home, runsElsewhere := homeOf(r, l.name), false
	for _, h := range r.Hosts() {
		runsElsewhere = runsElsewhere || h != home && slices.ContainsFunc(containersOn(h, l.name), func(c engine.Container) bool {
			return c.Running && slices.ContainsFunc(c.Mounts, func(m engine.Mount) bool { return m.Writable })
		})
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if runsElsewhere || l.stored != nil && stopsTasks(l.stored) || r.Facts.Holds(play.Fact{Kind: play.Fault}) {
		l.stops.neededAt = time.Now()
	}
	if time.Since(l.stops.neededAt) < stopDelay {
		return
	}
	for _, end := range l.stops.ends {
		end()
	}
	clear(l.stops.ends)
}
