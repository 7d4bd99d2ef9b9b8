package e2e

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/internal/test/repeat"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

const (
	// killsPerRound is how often the daemon is killed, for each unit of SHOAL_SOAK.
	killsPerRound = 15
	// fewestKills is how often the daemon is killed in other runs.
	fewestKills = 6
	writers     = 3
	// perWriter is the maximum number of services that one test client has at a time.
	perWriter = 3
)

// TestKilledAtAnyMoment kills the daemon repeatedly while clients change
// services: acknowledged changes must survive, and running containers must keep
// running. Before that, it stops and starts the daemon in the regular way.
func TestKilledAtAnyMoment(t *testing.T) {
	t.Parallel()
	h, outside := node(t)
	quiet(t, h)
	rnd, seed := seeded(t)
	deploy(t, h, "bystander", 2, 8080)
	before := mustLive(t, h, "bystander")
	page := fmt.Sprintf("http://%s:8080/", h.IP)
	served(t, outside, page, 2)
	traffic := startFlow(t, outside, page)
	t.Run("stop and start", func(t *testing.T) { restartsGracefully(t, h, outside, "bystander") })

	ctx, stop := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop()
	var changes atomic.Int32
	ws := make([]*writer, writers)
	for i := range ws {
		ws[i] = &writer{
			name: fmt.Sprintf("w%d", i), api: dialed(t, h.API), changes: &changes,
			rnd: rand.New(rand.NewPCG(seed, uint64(i)+1)), model: map[string]outcomes{},
		}
		wg.Go(func() { ws[i].run(ctx) })
	}

	kills := repeat.Times(fewestKills, fewestKills, killsPerRound)
	begin := time.Now()
	for i := range kills {
		// On a busy machine, a start can take so long that all kills would hit it. So every second kill
		// waits until the daemon serves the clients.
		if i%2 == 0 {
			do(t, func(ctx context.Context) error { return startIfStopped(ctx, h) })
			awaitChanges(t, &changes, writers)
		}
		killOnce(t, h, rnd)
	}
	t.Logf("%d kills in %s, %d acknowledged changes", kills, time.Since(begin).Round(time.Millisecond), changes.Load())
	do(t, startShoal(h))
	stop()
	wg.Wait()

	want := map[string]int{"bystander": 2}
	for _, w := range ws {
		if err := errors.Join(w.failed, w.settle(t.Context())); err != nil {
			t.Fatalf("client %s: %v", w.name, err)
		}
		for name, o := range w.model {
			if n := o.only(); n != absent {
				want[name] = n
			}
		}
	}
	if int(changes.Load()) < kills {
		t.Errorf("only %d changes were acknowledged: the kills hit an idle daemon", changes.Load())
	}
	testbed.Eventually(t, patience, func() error { return onlyThese(h, want) })
	for name, n := range want {
		testbed.Eventually(t, patience, func() error { return settled(h, name, n) })
	}
	untouched(t, h, "bystander", before)
	testbed.Eventually(t, patience, func() error { return meshed(outside, h, "bystander", 8080, 2) })
	traffic.check(t)
}

func startIfStopped(ctx context.Context, h *testbed.Host) error {
	if up, err := h.ShoalRunning(); err != nil || up {
		return err
	}
	return h.StartShoal(ctx)
}

// awaitChanges waits until the daemon has acknowledged n more changes.
func awaitChanges(t *testing.T, changes *atomic.Int32, n int32) {
	t.Helper()
	before := changes.Load()
	testbed.Eventually(t, patience, func() error {
		if got := changes.Load() - before; got < n {
			return fmt.Errorf("the daemon has acknowledged %d changes, want %d", got, n)
		}
		return nil
	})
}

// killOnce starts the daemon if necessary and kills it at a random moment, possibly during startup.
func killOnce(t *testing.T, h *testbed.Host, rnd *rand.Rand) {
	t.Helper()
	started := make(chan error, 1)
	go func() { started <- startIfStopped(context.WithoutCancel(t.Context()), h) }()
	moment := time.Duration(rnd.Int64N(int64(2 * time.Second)))
	if rnd.IntN(4) == 0 {
		moment = time.Duration(rnd.Int64N(int64(100 * time.Millisecond)))
	}
	<-time.After(moment) // The test needs random moments, so there is no condition to wait for.
	testbed.Eventually(t, patience, func() error { _, err := h.ShoalPID(); return err })
	do(t, h.KillShoal)
	if err := <-started; err != nil && !strings.Contains(err.Error(), "signal: killed") {
		t.Fatal(err)
	}
}

// absent is the state of a service that does not exist. Any other state value is the service's replica count.
const absent = -1

// outcomes lists the states that a service can be in, based on what its test client knows.
type outcomes []int

func (o outcomes) only() int {
	if len(o) != 1 {
		panic(fmt.Sprintf("still in doubt: %v", o))
	}
	return o[0]
}

// writer is a client that changes its own services and records which changes
// were acknowledged.
type writer struct {
	name    string
	api     *client.Client
	rnd     *rand.Rand
	model   map[string]outcomes
	made    int
	changes *atomic.Int32
	idle    bool // If set, the client's services have zero replicas, because only the writes to the cluster state are tested.
	failed  error
}

func (w *writer) run(ctx context.Context) {
	for ctx.Err() == nil {
		if err := w.step(ctx); err != nil && ctx.Err() == nil {
			w.failed = err
			return
		}
	}
}

// step checks that earlier changes to the services have survived, and then makes one new change.
func (w *writer) step(ctx context.Context) error {
	if err := w.settle(ctx); err != nil {
		return err
	}
	var alive []string
	for name, o := range w.model {
		if slices.Equal(o, outcomes{absent}) {
			delete(w.model, name)
		} else {
			alive = append(alive, name)
		}
	}
	slices.Sort(alive)
	do := w.rnd.IntN(3)
	switch {
	case len(alive) == 0 || do == 0 && len(alive) < perWriter:
		w.made++
		return w.create(ctx, fmt.Sprintf("%s-%d", w.name, w.made), w.rnd.IntN(3))
	case do == 1:
		return w.remove(ctx, alive[w.rnd.IntN(len(alive))])
	}
	return w.scale(ctx, alive[w.rnd.IntN(len(alive))], w.rnd.IntN(3))
}

func (w *writer) create(ctx context.Context, name string, replicas int) error {
	w.model[name] = outcomes{absent}
	spec := webSpec(name, uint64(replicas), 0)
	if w.idle {
		spec.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.labels.nowhere==yes"}}
	}
	_, err := w.api.ServiceCreate(ctx, spec, swarm.ServiceCreateOptions{})
	return w.concluded(name, replicas, err)
}

func (w *writer) remove(ctx context.Context, name string) error {
	return w.concluded(name, absent, w.api.ServiceRemove(ctx, name))
}

func (w *writer) scale(ctx context.Context, name string, replicas int) error {
	s, err := w.look(ctx, name)
	if err != nil {
		return err
	}
	if s == nil {
		if slices.Contains(w.model[name], absent) {
			return nil // An earlier removal took effect even though it was not acknowledged.
		}
		return fmt.Errorf("service %s vanished", name)
	}
	n := uint64(replicas)
	s.Spec.Mode.Replicated.Replicas = &n
	_, err = w.api.ServiceUpdate(ctx, s.ID, s.Version, s.Spec, swarm.ServiceUpdateOptions{})
	return w.concluded(name, replicas, err)
}

// concluded records the result of a change to a service. An unacknowledged change may or may not have taken
// effect. An error that rejects the request as invalid indicates a bug, because the test clients send only
// valid requests.
func (w *writer) concluded(name string, to int, err error) error {
	switch {
	case err == nil:
		w.changes.Add(1)
		w.model[name] = outcomes{to}
	case errdefs.IsNotFound(err) && slices.Contains(w.model[name], absent):
		// The service may be missing because an earlier change was not acknowledged. If that change created
		// the service, the service may still appear later.
	case errdefs.IsInvalidArgument(err), errdefs.IsConflict(err), errdefs.IsNotFound(err):
		return fmt.Errorf("bring %s from %v to %d: %w", name, w.model[name], to, err)
	default:
		w.model[name] = append(w.model[name], to)
	}
	return nil
}

// settle checks that every service is in one of its possible states, and records the actual state.
func (w *writer) settle(ctx context.Context) error {
	for name, o := range w.model {
		s, err := w.look(ctx, name)
		if err != nil {
			return err
		}
		now := absent
		if s != nil {
			now = int(*s.Spec.Mode.Replicated.Replicas)
		}
		if !slices.Contains(o, now) {
			return fmt.Errorf("service %s has state %d, want one of %v: an acknowledged change was lost", name, now, o)
		}
		// After a single manager has restarted, an unacknowledged change has either been applied or will
		// never be applied. With several managers, the change can still take effect until a later change to
		// the same service is acknowledged.
		if len(o) == 1 || !w.idle {
			w.model[name] = outcomes{now}
		}
	}
	return nil
}

// look waits until a daemon responds, and returns the named service, or nil if the service does not exist.
func (w *writer) look(ctx context.Context, name string) (found *swarm.Service, err error) {
	err = testbed.Poll(ctx, patience, func() error {
		s, _, err := w.api.ServiceInspectWithRaw(ctx, name, swarm.ServiceInspectOptions{})
		switch {
		case err == nil:
			found = &s
		case errdefs.IsNotFound(err):
			found, err = nil, nil
		}
		return err
	})
	return found, err
}

// onlyThese returns an error unless the Docker Engine runs the expected number of containers for each
// service, and has no running or stopped containers of removed services.
func onlyThese(h *testbed.Host, want map[string]int) error {
	engine, err := h.Engine()
	if err != nil {
		return err
	}
	defer engine.Close()
	ctx, cancel := context.WithTimeout(context.Background(), patience)
	defer cancel()
	list, err := engine.ContainerList(ctx, container.ListOptions{All: true, Filters: filters.NewArgs(
		filters.Arg("label", "com.docker.swarm.task"))})
	if err != nil {
		return err
	}
	have := map[string]int{}
	for _, c := range list {
		name := c.Labels["com.docker.swarm.service.name"]
		if _, ok := want[name]; !ok {
			return fmt.Errorf("container %v is left of a service that is gone", c.Names)
		}
		if c.State == container.StateRunning {
			have[name]++
		}
	}
	for name, n := range want {
		if have[name] != n {
			return fmt.Errorf("%d containers of %s run, want %d", have[name], name, n)
		}
	}
	return nil
}
