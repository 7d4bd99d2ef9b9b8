package faults

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/internal/test/sim"
	"github.com/shoal-cluster/shoal/internal/test/simulation/play"
	"github.com/shoal-cluster/shoal/internal/test/simulation/story"
	"github.com/shoal-cluster/shoal/internal/test/simulation/world"
)

// The checker "linearizability" requires that one order of all reads and writes explains every answer that clients got from any
// manager, and that this order agrees with the time. So an acknowledged write is never lost, and no read is stale.

const (
	linearizabilityChecker = "linearizability"
	clientCount            = 3
	// Clients pause for a random time up to one of these. They are busiest around faults, because requests cost processor time.
	busyPause, calmPause = time.Second, 5 * time.Second
	// busyAfterFault is how long clients stay busy after a fault has ended.
	busyAfterFault = 3 * time.Second
)

// register is a config whose label several clients read and write. A restore or a forced recovery may take writes back, so the
// clients continue with a new config after each of those.
type register struct {
	history *sim.History

	mu       sync.Mutex
	name     string                // "" until the clients start
	namedAt  time.Time             // when the clients began to use the name
	serial   int                   // makes names and values unique
	lastRead map[string]sim.Answer // by name
	apis     map[*world.Host]*client.Client
}

func newRegister() *register {
	return &register{history: sim.NewHistory(), lastRead: map[string]sim.Answer{}, apis: map[*world.Host]*client.Client{}}
}

// startClients starts clients that work until the cluster has converged.
func (g *register) startClients(r *play.Run, _ story.Args) {
	for number := range clientCount {
		r.Go(func(ctx context.Context) { g.runClient(ctx, r, number) })
	}
}

// runClient often writes the register, and then reads it. The write comes first, so that it also reaches a manager that has just
// lost its quorum. Each client prefers another manager, so that both sides of a partition get requests.
func (g *register) runClient(ctx context.Context, r *play.Run, number int) {
	for world.Sleep(ctx, pause(r)) {
		hosts := managerHosts(r)
		if len(hosts) == 0 || r.Facts.Holds(play.Fact{Kind: play.StateReplaced}) {
			continue
		}
		h, name := hosts[number%len(hosts)], g.currentName(r)
		if r.IntN(2) == 0 && g.call(r, number, h, g.nextWrite(name)).Outcome == sim.Unknown {
			continue
		}
		if read := g.call(r, number, h, sim.Call{Kind: sim.Get, Name: name}); read.Outcome == sim.Done {
			g.mu.Lock()
			g.lastRead[name] = read
			g.mu.Unlock()
		}
	}
}

func pause(r *play.Run) time.Duration {
	longest := calmPause
	if r.Facts.HeldSince(time.Now().Add(-busyAfterFault), play.Fact{Kind: play.Fault}) {
		longest = busyPause
	}
	return time.Duration(r.IntN(int(longest.Microseconds()))) * time.Microsecond
}

// call sends a request to a host, and records it.
func (g *register) call(r *play.Run, number int, h *world.Host, call sim.Call) sim.Answer {
	began, end := time.Now(), g.history.Begin(number, h.Name, call)
	answer := send(g.apiOf(h), call)
	if r.Facts.HeldSince(began, play.Fact{Kind: play.StateReplaced}) {
		answer = sim.Answer{Outcome: sim.Unknown}
	}
	end(answer)
	r.Reach(fmt.Sprintf("checked: a client's %s had the outcome %s", call.Kind, answer.Outcome))
	return answer
}

func (g *register) apiOf(h *world.Host) *client.Client {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.apis[h] == nil {
		g.apis[h] = client.NewUnix(h.Socket)
	}
	return g.apis[h]
}

func (g *register) currentName(r *play.Run) string {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.name == "" || r.Facts.HeldSince(g.namedAt, play.Fact{Kind: play.StateReplaced}) {
		g.serial++
		g.name, g.namedAt = fmt.Sprint("register-", g.serial), time.Now()
	}
	return g.name
}

// nextWrite returns a call that replaces the version that any client has read last, or that creates the config.
func (g *register) nextWrite(name string) sim.Call {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.serial++
	call := sim.Call{Kind: sim.Create, Name: name, Value: fmt.Sprint("v", g.serial)}
	if read, exists := g.lastRead[name]; exists {
		call.Kind, call.Was, call.Seen = sim.Update, read.Value, read.Version
	}
	return call
}

// check reads the register on every manager, so that the last writes must have survived too, and then checks the whole history.
func (g *register) check(r *play.Run) {
	if len(g.history.Count()) == 0 {
		return
	}
	for _, h := range managerHosts(r) {
		if g.call(r, clientCount, h, sim.Call{Kind: sim.Get, Name: g.currentName(r)}).Outcome == sim.Unknown {
			r.Violationf(linearizabilityChecker, "%s answers no read, although the cluster has converged", h.Name)
		}
	}
	broken, err := g.history.Check(time.Minute)
	world.Must(err)
	if broken != "" {
		var calls strings.Builder
		g.history.Dump(&calls, broken)
		r.Tracef("the requests for config %s:\n%s", broken, &calls)
		r.Violationf(linearizabilityChecker, "no order of the requests for config %s explains their answers: a write was lost, or a read was stale", broken)
	}
}
