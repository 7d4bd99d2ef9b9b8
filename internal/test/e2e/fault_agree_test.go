package e2e

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/internal/test/sim"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

const (
	// rageFor is how long the test injects faults. The duration is multiplied by SHOAL_SOAK.
	rageFor = 30 * time.Second
	// epoch is how long the test clients use the same service names. Names are changed regularly because the
	// cost of the linearizability check grows quickly with the number of changes to one name.
	epoch = 15 * time.Second
	// namesInUse is the number of services that the test clients modify concurrently.
	namesInUse = 4
	// askFor is the timeout of a request.
	askFor = 2 * time.Second
	// judgeFor is the timeout for checking that the operation history of one service name is linearizable.
	judgeFor = time.Minute
)

// TestLinearizable runs clients of five managers that create, update, read and remove the same services,
// while managers are disconnected from each other, paused and killed. The results must be linearizable.
func TestLinearizable(t *testing.T) {
	t.Parallel()
	rnd, seed := seeded(t)
	bed := swarmOf(t, 5, 0, testbed.WithoutImages())
	hosts := bed.Hosts()
	everybodyVotes(t, hosts)
	for _, h := range hosts {
		quiet(t, h, `more than a third of the nodes went silent`, `ERROR\tcluster\.(port\.)?raft\t`, `cannot save changes to services`)
	}

	ctx, stop := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop()
	b := &book{history: sim.NewHistory(), began: time.Now()}
	for i, h := range hosts {
		c := &contender{
			book: b, n: i, host: h.Name, api: dialed(t, h.API), seen: map[string]sim.Answer{},
			rnd: rand.New(rand.NewPCG(seed, uint64(i)+1)),
		}
		wg.Go(func() { c.run(ctx) })
	}
	w := &weather{t: t, hosts: hosts, rnd: rnd, seen: map[string]int{}}
	w.rage(rageFor * time.Duration(rounds(t, 1)))
	stop()
	wg.Wait()
	took := time.Since(b.began)

	everybodyVotes(t, hosts)
	// These final reads resolve operations whose result is unknown. Every manager must return the same values.
	for i, h := range hosts {
		c := &contender{book: b, n: len(hosts) + i, host: h.Name, api: dialed(t, h.API), seen: map[string]sim.Answer{}}
		for _, name := range b.all() {
			testbed.Eventually(t, patience, func() error {
				if a := c.get(t.Context(), name); a.Outcome != sim.Done && a.Outcome != sim.Missing {
					return fmt.Errorf("%s is %s", name, a.Outcome)
				}
				return nil
			})
		}
	}
	begin := time.Now()
	broken, err := b.history.Check(judgeFor)
	if err != nil {
		t.Error(err)
	} else if broken != "" {
		var story strings.Builder
		b.history.Dump(&story, broken)
		t.Errorf("no order of what happened explains what clients were told of %s:\n%s", broken, story.String())
	}
	n := b.history.Count()
	t.Logf("%s of weather %v; answers %v; the longest time without an acknowledged change %s; judged in %s",
		took.Round(time.Second), w.seen, n, b.longest.Round(10*time.Millisecond), time.Since(begin).Round(time.Millisecond))
	if b.changes < int(took/time.Second) {
		t.Errorf("only %d acknowledged changes in %s: this shows little", b.changes, took)
	}
	if n[sim.Unknown] == 0 {
		t.Error("no answer was lost: nothing has happened to the managers")
	}
}

// book is the operation history that all test clients share.
type book struct {
	history *sim.History
	began   time.Time

	mu      sync.Mutex
	changes int // The number of acknowledged changes.
	last    time.Time
	longest time.Duration // The longest time between two acknowledged changes.
	used    map[string]bool
}

// name returns the i-th of the service names that are currently in use.
func (b *book) name(i int) string {
	now := fmt.Sprintf("s%d-%d", int(time.Since(b.began)/epoch), i)
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.used == nil {
		b.used = map[string]bool{}
	}
	b.used[now] = true
	return now
}

func (b *book) all() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	return sortedKeys(b.used)
}

func (b *book) acknowledged() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.changes++
	now := time.Now()
	if !b.last.IsZero() {
		b.longest = max(b.longest, now.Sub(b.last))
	}
	b.last = now
}

// contender is a test client that sends requests to one manager, one request at a time.
type contender struct {
	*book
	n    int
	host string
	api  *client.Client
	rnd  *rand.Rand
	next int
	seen map[string]sim.Answer // The last value that was read, keyed by service name.
}

func (c *contender) run(ctx context.Context) {
	for ctx.Err() == nil {
		name := c.name(c.rnd.IntN(namesInUse))
		what := c.rnd.IntN(100)
		switch seen, ok := c.seen[name]; {
		case what < 30:
			c.get(ctx, name)
		case what < 35:
			c.list(ctx)
		case what < 75 && ok:
			c.change(ctx, sim.Call{Kind: sim.Update, Name: name, Value: c.value(), Was: seen.Value, Seen: seen.Version})
		case what < 82:
			c.change(ctx, sim.Call{Kind: sim.Delete, Name: name})
		default:
			c.change(ctx, sim.Call{Kind: sim.Create, Name: name, Value: c.value()})
		}
		select { // Pause briefly to leave CPU time for the managers.
		case <-ctx.Done():
		case <-time.After(time.Duration(c.rnd.Int64N(int64(150 * time.Millisecond)))):
		}
	}
}

func (c *contender) value() string {
	c.next++
	return fmt.Sprintf("%d-%d", c.n, c.next)
}

func (c *contender) get(ctx context.Context, name string) sim.Answer {
	ctx, cancel := context.WithTimeout(ctx, askFor)
	defer cancel()
	end := c.history.Begin(c.n, c.host, sim.Call{Kind: sim.Get, Name: name})
	s, _, err := c.api.ServiceInspectWithRaw(ctx, name, swarm.ServiceInspectOptions{})
	a := sim.Answer{Outcome: outcomeOf(err)}
	if err == nil {
		a = valueOf(s)
		c.seen[name] = a
	}
	end(a)
	return a
}

func (c *contender) list(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, askFor)
	defer cancel()
	var calls []sim.Call
	for i := range namesInUse {
		calls = append(calls, sim.Call{Kind: sim.Get, Name: c.name(i)})
	}
	end := c.history.Begin(c.n, c.host, calls...)
	list, err := c.api.ServiceList(ctx, swarm.ServiceListOptions{})
	answers := make([]sim.Answer, len(calls))
	for i, call := range calls {
		answers[i].Outcome = outcomeOf(err)
		if err != nil {
			continue
		}
		answers[i].Outcome = sim.Missing
		for _, s := range list {
			if s.Spec.Name == call.Name {
				answers[i] = valueOf(s)
				c.seen[call.Name] = answers[i]
			}
		}
	}
	end(answers...)
}

func (c *contender) change(ctx context.Context, call sim.Call) {
	ctx, cancel := context.WithTimeout(ctx, askFor)
	defer cancel()
	end := c.history.Begin(c.n, c.host, call)
	var err error
	switch call.Kind {
	case sim.Create:
		_, err = c.api.ServiceCreate(ctx, idleSpec(call), swarm.ServiceCreateOptions{})
	case sim.Update:
		_, err = c.api.ServiceUpdate(ctx, call.Name, swarm.Version{Index: call.Seen}, idleSpec(call), swarm.ServiceUpdateOptions{})
	case sim.Delete:
		err = c.api.ServiceRemove(ctx, call.Name)
	}
	a := sim.Answer{Outcome: outcomeOf(err)}
	end(a)
	if a.Outcome == sim.Done {
		c.acknowledged()
	}
}

// valueLabel is the service label that contains the value which clients write.
const valueLabel = "value"

// idleSpec returns the spec of a service with zero replicas, because only the writes to the cluster state are tested.
func idleSpec(call sim.Call) swarm.ServiceSpec {
	spec := webSpec(call.Name, 0, 0)
	spec.Labels = map[string]string{valueLabel: call.Value}
	return spec
}

func valueOf(s swarm.Service) sim.Answer {
	return sim.Answer{Outcome: sim.Done, Value: s.Spec.Labels[valueLabel], Version: s.Version.Index}
}

// outcomeOf maps an API error to the outcome of an operation. Unless the error proves that the change failed,
// the change may have taken effect.
func outcomeOf(err error) sim.Outcome {
	if err == nil {
		return sim.Done
	}
	says := func(s string) bool { return strings.Contains(err.Error(), s) }
	switch {
	case errdefs.IsNotFound(err):
		return sim.Missing
	case errdefs.IsConflict(err) && says("already exists"):
		return sim.Exists
	case says("update out of sequence"):
		return sim.Conflict
	case says("Cannot connect to the Docker daemon"), says("does not have a leader"), says("is not the leader"), says("changed by another request"), says("raft is not running"):
		return sim.Refused
	}
	return sim.Unknown
}
