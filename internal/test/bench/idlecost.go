package main

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

const (
	// idleCostTime covers one run of each check that a node makes once per minute. The Go runtime collects
	// garbage every two minutes on an idle node, so only some measurements include a collection.
	idleCostTime = time.Minute
	// idleCostSettling lets the checks that follow the last change finish.
	idleCostSettling = 20 * time.Second

	targetCPU     = 1.5 // ms per second
	targetWakeups = 30  // per second
	targetTraffic = 1   // GB per month
)

// idleCost measures what idle nodes cost, all during the same minute:
//
//   - The CPU time and the wake-ups of all shoal processes on the only node of a cluster without services. The CPU time is the
//     kernel's clock for each process, plus that of programs such as iptables that the processes ran. A
//     wake-up is a voluntary context switch of a thread.
//   - The same for swarm mode: the difference between an engine in swarm mode and the engine below shoal.
//   - The traffic of a worker in a WireGuard cluster with one manager and two workers. It is all that the worker's
//     Ethernet link carries in both directions, with headers, extrapolated to 30 days.
func idleCost(ctx context.Context, l *lab) error {
	return withCluster(ctx, l, 1, 2, []string{"--wireguard"}, func(m *many) error {
		if err := pause(ctx, idleCostSettling); err != nil {
			return err
		}
		before, err := l.readIdleCounters(m.hosts[1])
		if err != nil {
			return err
		}
		if err := pause(ctx, idleCostTime); err != nil {
			return err
		}
		after, err := l.readIdleCounters(m.hosts[1])
		if err != nil {
			return err
		}
		printIdleCost(before, after)
		return nil
	})
}

func printIdleCost(before, after idleCounters) {
	const month = 30 * 24 * time.Hour
	seconds := after.at.Sub(before.at).Seconds()
	shoal, swarmMode := after.shoal.minus(before.shoal), after.swarmMode.minus(before.swarmMode)
	row := func(name string, value, target float64, reference string) {
		fmt.Printf("%-44s %6s  target %4g  ratio %5.2f  %s\n", name, digits(value), target, value/target, reference)
	}
	fmt.Printf("\nIdle nodes, over %s\n", idleCostTime)
	row("CPU of one node, ms/s", milliseconds(shoal.cpu)/seconds, targetCPU, "swarm mode adds "+digits(milliseconds(swarmMode.cpu)/seconds))
	row("wake-ups of one node, per second", float64(shoal.wakeups)/seconds, targetWakeups, "swarm mode adds "+digits(float64(swarmMode.wakeups)/seconds))
	row("traffic of a WireGuard worker, GB per month", float64(after.bytes-before.bytes)/seconds*month.Seconds()/1e9, targetTraffic, "")
}

// idleCounters holds the counters of idleCost at one moment.
type idleCounters struct {
	at               time.Time
	shoal, swarmMode activity
	bytes            uint64
}

func (l *lab) readIdleCounters(worker *testbed.Host) (idleCounters, error) {
	shoal, errShoal := activityOf(l.shoal, "shoal")
	plain, errPlain := activityOf(l.shoal, "dockerd")
	swarm, errSwarm := activityOf(l.peer, "dockerd")
	traffic, errTraffic := worker.Traffic()
	counters := idleCounters{at: time.Now(), shoal: shoal, swarmMode: swarm.minus(plain), bytes: traffic.Sent + traffic.Received}
	return counters, errors.Join(errShoal, errPlain, errSwarm, errTraffic)
}

// activity is the CPU time and the number of wake-ups of some processes.
type activity struct {
	cpu     time.Duration
	wakeups int
}

func (a activity) minus(b activity) activity { return activity{a.cpu - b.cpu, a.wakeups - b.wakeups} }

// activityOf adds up the activity of a host's processes whose name begins with program.
func activityOf(h *testbed.Host, program string) (activity, error) {
	sum, err := activityOfProcesses(h, func(argv []string) bool {
		return len(argv) > 0 && strings.HasPrefix(filepath.Base(argv[0]), program)
	})
	if err == nil && sum.cpu == 0 {
		err = fmt.Errorf("%s does not run on %s", program, h.Name)
	}
	return sum, err
}

// activityOfProcesses adds up the activity of some processes of a host, including the programs that they have run.
func activityOfProcesses(h *testbed.Host, filter processFilter) (sum activity, err error) {
	pids, err := h.PIDs(filter)
	if err != nil {
		return sum, err
	}
	if sum.cpu, err = h.CPUTime(filter); err != nil {
		return sum, err
	}
	for _, pid := range pids {
		u, err := usageOf(pid)
		if err != nil {
			return sum, err
		}
		sum.cpu += u.all - u.cpu
		sum.wakeups += u.wakeups
	}
	return sum, nil
}
