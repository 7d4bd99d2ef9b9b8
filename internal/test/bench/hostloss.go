package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"sync"
	"time"

	"github.com/docker/docker/api/types/filters"
	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"
	"golang.org/x/sync/errgroup"

	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

const (
	// spreadTasks is the number of tasks that are spread across the four hosts.
	spreadTasks = 8
	// callEvery is the interval between new connections.
	callEvery = 10 * time.Millisecond
	// listEvery is the interval at which a client lists the tasks after a host fails. A shorter interval
	// would take CPU time away from the starting containers.
	listEvery = 25 * time.Millisecond
	// callTime is the timeout after which a connection is assumed to have been routed to the failed host. The
	// timeout is many times longer than any other connection takes, and shorter than the time the kernel
	// waits before it sends a second SYN.
	callTime = 900 * time.Millisecond
)

// hostloss measures how long the failure of a worker's host affects a service.
func hostloss(ctx context.Context, l *lab) error {
	return withMany(ctx, l, 3, 1, func(m *many) error {
		if err := m.createPlainNetworks(ctx, m.hosts[:3]); err != nil {
			return err
		}
		all := &workerLosses{tasks: &subject{name: "shoal's replacements"}}
		for _, n := range plainNetworks() {
			all.plain = append(all.plain, &subject{name: n.title})
		}
		for range l.rounds {
			if err := m.loseWorker(ctx, all); err != nil {
				return err
			}
		}
		fmt.Printf("\nA worker's host is lost\n")
		spread("no new connection goes to it after", all.silent)
		spread("its tasks run elsewhere after", all.elsewhere)
		all.steps.print()
		printTable(os.Stdout, "Time to create and start as many containers on the same engines", []string{"ms"}, append(all.plain, all.tasks))
		return nil
	}, "--log-level", "debug")
}

// workerLosses holds the results of all worker failure trials.
type workerLosses struct {
	silent, elsewhere []float64
	steps             timeline
	tasks             *subject
	plain             []*subject // results for plain containers, in the same order as plainNetworks
}

// loseWorker runs one worker failure trial, adds the results to the all parameter, and then restores the cluster.
func (m *many) loseWorker(ctx context.Context, all *workerLosses) error {
	api, lost := m.apis[m.hosts[0]], m.hosts[3]
	made, err := api.ServiceCreate(ctx, publish(webService(spreadTasks), meshPort), swarm.ServiceCreateOptions{})
	if err != nil {
		return err
	}
	nodes, err := api.NodeList(ctx, swarm.NodeListOptions{Filters: filters.NewArgs(filters.Arg("name", lost.Name))})
	if err != nil || len(nodes) != 1 {
		return fmt.Errorf("%d nodes are called %s: %w", len(nodes), lost.Name, err)
	}
	if err := testbed.Poll(ctx, convergence, func() error { return runsBut(ctx, api, "") }); err != nil {
		return err
	}
	_, leader, err := m.look(ctx)
	if err != nil {
		return err
	}
	calls := m.call(ctx)
	defer calls.end()

	at := time.Now()
	// take the network link down first, because otherwise the host's kernel would still respond
	if err := lost.LinkDown(); err != nil {
		return err
	}
	go func() { calls.crashed <- lost.Crash(ctx) }()
	if err := awaitElsewhere(ctx, api, nodes[0].ID); err != nil {
		return err
	}
	elsewhere := since(at)
	if err := <-calls.crashed; err != nil {
		return err
	}
	calls.end()
	all.silent = append(all.silent, milliseconds(max(0, calls.lastLost.Sub(at))))
	all.elsewhere = append(all.elsewhere, elsewhere)
	all.steps.add("a client sees them run", elsewhere)
	r, err := m.trace(ctx, &all.steps, leader, nodes[0].ID, at)
	if err != nil {
		return err
	}
	if err := m.compareStarts(ctx, all, r); err != nil {
		return err
	}

	if err := lost.LinkUp(); err != nil {
		return err
	}
	g, gctx := errgroup.WithContext(ctx)
	// start the engine and shoal concurrently, as during boot, because each may depend on the other
	g.Go(func() error { return lost.StartEngine(gctx) })
	g.Go(func() error { return lost.StartShoal(gctx) })
	if err := g.Wait(); err != nil {
		return err
	}
	if err := m.whole(ctx, 3); err != nil {
		return err
	}
	if err := api.ServiceRemove(ctx, made.ID); err != nil {
		return err
	}
	return awaitNoContainers(ctx, m.hosts)
}

// awaitNoContainers waits until no container runs on the hosts.
func awaitNoContainers(ctx context.Context, hosts []*testbed.Host) error {
	return testbed.Poll(ctx, convergence, func() error {
		for _, h := range hosts {
			if out := h.EngineDocker("ps", "-q"); out.Err() != nil || out.Stdout != "" {
				return fmt.Errorf("%s still runs %q (%v)", h.Name, out.Stdout, out.Err())
			}
		}
		return nil
	})
}

// compareStarts starts plain containers on the hosts where the replacement tasks started, to compare the
// start times. Meanwhile a client calls the service, as it did while the replacement tasks started.
func (m *many) compareStarts(ctx context.Context, all *workerLosses, r replaced) error {
	defer m.call(ctx).end()
	all.tasks.samples = append(all.tasks.samples, []float64{r.took})
	for i, n := range plainNetworks() {
		took, err := startPlain(ctx, r.engines, n)
		if err != nil {
			return err
		}
		all.plain[i].samples = append(all.plain[i].samples, []float64{took})
	}
	return nil
}

// awaitElsewhere waits until all tasks run on nodes other than the given node. It does not use testbed.Poll,
// whose polling interval grows over time and would inflate the result.
func awaitElsewhere(ctx context.Context, api *client.Client, nodeID string) (err error) {
	ctx, cancel := context.WithTimeout(ctx, convergence)
	defer cancel()
	for range notify.NowAndEvery(ctx, listEvery) {
		if err = runsBut(ctx, api, nodeID); err == nil {
			return nil
		}
	}
	return errors.Join(ctx.Err(), err)
}

// runsBut returns an error unless all tasks are running and none of them runs on the given node.
func runsBut(ctx context.Context, api *client.Client, nodeID string) error {
	return tasksRunBut(ctx, api, spreadTasks, nodeID)
}

// tasksRunBut is like runsBut for any number of tasks.
func tasksRunBut(ctx context.Context, api *client.Client, want int, nodeID string) error {
	all, err := api.TaskList(ctx, swarm.TaskListOptions{Filters: filters.NewArgs(filters.Arg("desired-state", "running"))})
	if err != nil {
		return err
	}
	up := 0
	for _, t := range all {
		if t.Status.State == swarm.TaskStateRunning && t.NodeID != nodeID {
			up++
		}
	}
	if up != want {
		return fmt.Errorf("%d of %d tasks run", up, want)
	}
	return nil
}

// callStream opens new connections to a published port at a fixed rate.
type callStream struct {
	stop    context.CancelFunc
	wait    sync.WaitGroup
	crashed chan error

	mu       sync.Mutex
	lastLost time.Time // start time of the most recent connection that failed
}

func (m *many) call(ctx context.Context) *callStream {
	url := fmt.Sprintf("http://%s:%d/", m.hosts[0].IP, meshPort)
	ctx, cancel := context.WithCancel(ctx)
	s := &callStream{stop: cancel, crashed: make(chan error, 1)}
	c := m.bed.Client().HTTP()
	c.Timeout = callTime
	s.wait.Go(func() {
		tick := time.NewTicker(callEvery)
		defer tick.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
			}
			s.wait.Go(func() { s.one(c, url) })
		}
	})
	return s
}

func (s *callStream) one(c *http.Client, url string) {
	begin := time.Now()
	resp, err := c.Get(url)
	if err == nil {
		_ = resp.Body.Close()
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if begin.After(s.lastLost) {
		s.lastLost = begin
	}
}

func (s *callStream) end() {
	s.stop()
	s.wait.Wait()
}
