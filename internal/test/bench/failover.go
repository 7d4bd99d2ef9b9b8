package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/docker/client"
	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

const (
	// failovers is the number of leader failures that are measured per round for each kind of failure.
	failovers = 4
	// writeEvery is the interval between write attempts during a leader election, which is also the
	// resolution of the result.
	writeEvery = 20 * time.Millisecond
)

// loss describes one way in which the benchmark makes the leader fail.
type loss struct {
	name string
	// prepare returns a function that makes the leader fail immediately, so that the measured time can start
	// when the function is called.
	prepare func(*testbed.Host) (lose func() error, err error)
	back    func(context.Context, *testbed.Host) error
}

func losses() []loss {
	return []loss{
		{
			"leader killed (-9)",
			func(h *testbed.Host) (func() error, error) {
				pid, err := h.ShoalPID()
				return func() error { return unix.Kill(pid, unix.SIGKILL) }, err
			},
			func(ctx context.Context, h *testbed.Host) error {
				if err := h.KillShoal(ctx); err != nil { // waits until the daemon has exited
					return err
				}
				return h.StartShoal(ctx)
			},
		},
		{
			"leader's host lost",
			func(h *testbed.Host) (func() error, error) { return h.LinkDown, nil },
			func(_ context.Context, h *testbed.Host) error { return h.LinkUp() },
		},
	}
}

// failover measures how long a cluster of three managers accepts no writes after its leader fails, and for
// how much of that time the cluster has no leader.
func failover(ctx context.Context, l *lab) error {
	return withMany(ctx, l, 3, 0, func(m *many) error {
		fmt.Printf("\nTime until a write succeeds again\n")
		for _, way := range losses() {
			var elected, written []float64
			for n := range failovers * l.rounds {
				e, w, err := m.loseLeader(ctx, way, n)
				if err != nil {
					return err
				}
				elected, written = append(elected, e), append(written, w)
			}
			spread(way.name, written)
			spread("  until another leads", elected)
		}
		return nil
	})
}

// loseLeader makes the leader fail. It returns the time until another manager is the leader, and the time
// until the new leader has accepted a write.
func (m *many) loseLeader(ctx context.Context, way loss, n int) (elected, written float64, err error) {
	_, leader, err := m.look(ctx)
	if err != nil {
		return 0, 0, err
	}
	lose, err := way.prepare(leader)
	if err != nil {
		return 0, 0, err
	}
	others := m.others(3, leader)
	api := m.apis[others[n%2]]
	at := time.Now()
	if err := lose(); err != nil {
		return 0, 0, err
	}
	if err := firstWrite(ctx, api); err != nil {
		return 0, 0, err
	}
	written = since(at)
	led, err := firstLeader(others, at)
	if err != nil {
		return 0, 0, err
	}
	if err := way.back(ctx, leader); err != nil {
		return 0, 0, err
	}
	if err := m.whole(ctx, 3); err != nil {
		return 0, 0, err
	}
	return milliseconds(led.Sub(at)), written, m.tidy(ctx, api)
}

// firstLeader returns the earliest time at which one of the hosts became the leader, according to the hosts' logs.
func firstLeader(hosts []*testbed.Host, after time.Time) (first time.Time, err error) {
	for _, h := range hosts {
		log, err := os.ReadFile(filepath.Join(h.LogDir(), "shoal.log"))
		if err != nil {
			return first, err
		}
		for line := range strings.Lines(string(log)) {
			stamp, message, _ := strings.Cut(line, "\t")
			at, err := time.Parse("2006-01-02T15:04:05.000Z0700", stamp)
			if err == nil && at.After(after) && strings.Contains(message, "this node is the leader") && (first.IsZero() || at.Before(first)) {
				first = at
			}
		}
	}
	if first.IsZero() {
		return first, errors.New("no log says that another manager leads")
	}
	return first, nil
}

// firstWrite keeps starting write requests until one of them succeeds.
func firstWrite(ctx context.Context, api *client.Client) error {
	ctx, stop := context.WithTimeout(ctx, convergence)
	var wg sync.WaitGroup
	defer wg.Wait()
	defer stop()
	ok := make(chan struct{}, 1)
	tick := time.NewTicker(writeEvery)
	defer tick.Stop()
	for i := 0; ; i++ {
		wg.Go(func() {
			if _, err := api.ServiceCreate(ctx, small(fmt.Sprintf("w%d", i)), swarm.ServiceCreateOptions{}); err == nil {
				select {
				case ok <- struct{}{}:
				default:
				}
			}
		})
		select {
		case <-ok:
			return nil
		case <-ctx.Done():
			return fmt.Errorf("no write succeeds: %w", context.Cause(ctx))
		case <-tick.C:
		}
	}
}

// callers is the number of clients per manager during a leadership transfer.
const callers = 2

// handover counts the API calls that fail during a planned leadership transfer.
func handover(ctx context.Context, l *lab) error {
	return withMany(ctx, l, 3, 0, func(m *many) error {
		fmt.Printf("\nCalls by clients of the two other managers while the leader goes\n")
		ways := []struct {
			name     string
			leave    func(context.Context, *testbed.Host, *testbed.Host) error
			comeBack func(context.Context, *testbed.Host, *testbed.Host) error
		}{
			{
				"leader demoted",
				func(_ context.Context, leader, other *testbed.Host) error {
					return other.Shoal("node", "demote", leader.Name).Err()
				},
				func(_ context.Context, leader, other *testbed.Host) error {
					return other.Shoal("node", "promote", leader.Name).Err()
				},
			},
			{
				"leader stopped",
				func(ctx context.Context, leader, _ *testbed.Host) error { return leader.StopShoal(ctx) },
				func(ctx context.Context, leader, _ *testbed.Host) error { return leader.StartShoal(ctx) },
			},
			{
				"leader leaves",
				func(_ context.Context, leader, _ *testbed.Host) error {
					return leader.Shoal("swarm", "leave", "--force").Err()
				},
				func(_ context.Context, leader, other *testbed.Host) error { return join(leader, other, "manager") },
			},
		}
		for _, way := range ways {
			var c calls
			for range l.rounds {
				_, leader, err := m.look(ctx)
				if err != nil {
					return err
				}
				others := m.others(3, leader)
				end := c.begin(ctx, m, others)
				err = way.leave(ctx, leader, others[0])
				if err == nil {
					err = testbed.Poll(ctx, convergence, func() error {
						_, now, err := m.look(ctx)
						if err == nil && now == leader {
							err = fmt.Errorf("%s still leads", leader.Name)
						}
						return err
					})
				}
				c.more(ctx, callers*len(others)*20)
				end()
				if err != nil {
					return err
				}
				if err := way.comeBack(ctx, leader, others[0]); err != nil {
					return err
				}
				if err := m.whole(ctx, 3); err != nil {
					return err
				}
				if err := m.tidy(ctx, m.apis[others[0]]); err != nil {
					return err
				}
			}
			fmt.Printf("%-44s %3d times  %d calls, %d failed, slowest %s\n", way.name, l.rounds, c.made.Load(), len(c.failed), c.slowest.Round(time.Millisecond))
			for _, err := range c.failed[:min(3, len(c.failed))] {
				fmt.Printf("    %v\n", err)
			}
		}
		return nil
	})
}

// calls counts the reads and writes of several clients, and their errors.
type calls struct {
	made atomic.Int64

	mu      sync.Mutex
	failed  []error
	slowest time.Duration
}

func (c *calls) begin(ctx context.Context, m *many, to []*testbed.Host) (end func()) {
	stop := make(chan struct{})
	var wg sync.WaitGroup
	for _, h := range to {
		for i := range callers {
			wg.Go(func() {
				for n := 0; ; n++ {
					select {
					case <-stop:
						return
					default:
						c.one(ctx, m.apis[h], n, fmt.Sprintf("%s-%d-%d", h.Name, i, n))
					}
				}
			})
		}
	}
	return func() {
		close(stop)
		wg.Wait()
	}
}

func (c *calls) one(ctx context.Context, api *client.Client, n int, name string) {
	begin := time.Now()
	var err error
	if n%2 == 0 {
		_, err = api.ServiceCreate(ctx, small(name), swarm.ServiceCreateOptions{})
	} else {
		_, err = api.NodeList(ctx, swarm.NodeListOptions{})
	}
	c.made.Add(1)
	c.mu.Lock()
	defer c.mu.Unlock()
	c.slowest = max(c.slowest, time.Since(begin))
	if err != nil {
		c.failed = append(c.failed, err)
	}
}

// more waits until n more API calls have been made.
func (c *calls) more(ctx context.Context, n int) {
	until := c.made.Load() + int64(n)
	for c.made.Load() < until && ctx.Err() == nil {
		select {
		case <-time.After(lookEvery):
		case <-ctx.Done():
		}
	}
}
