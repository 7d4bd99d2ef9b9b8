package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

const (
	idleServiceCount = 40
	firstIdlePort    = 9000
	// idleServicesTime covers one garbage collection of each idle Go program.
	idleServicesTime = 2 * time.Minute
)

// processFilter chooses processes by their command line.
type processFilter = func(argv []string) bool

func isProgram(names ...string) processFilter {
	return func(argv []string) bool { return len(argv) > 0 && slices.Contains(names, filepath.Base(argv[0])) }
}

// idleServices measures the CPU time of an idle single node with 40 services, beside that of its engine. Each service has
// one task, an overlay network and a published port, and every fourth service has an HTTP route.
func idleServices(ctx context.Context, l *startLab) (err error) {
	defer func() { err = errors.Join(err, l.removeServices(context.WithoutCancel(ctx))) }()
	for i := range idleServiceCount {
		spec := attach(publish(webService(1), uint32(firstIdlePort+i)), overlayNetwork)
		spec.Name = fmt.Sprintf("idle%02d", i)
		if i%4 == 0 {
			spec.Labels = map[string]string{"shoal.http": spec.Name + ".test", "shoal.http.port": "80", "shoal.http.tls": "off"}
		}
		if _, err := l.api.ServiceCreate(ctx, spec, swarm.ServiceCreateOptions{}); err != nil {
			return err
		}
	}
	if err := testbed.Poll(ctx, 5*convergence, func() error { return tasksRunBut(ctx, l.api, idleServiceCount, "") }); err != nil {
		return err
	}
	names := []string{"dockerd", "dockerd and containerd", "containerd's shims", "shoal"}
	used, err := idleCPU(ctx, []*testbed.Host{l.shoal}, idleServicesTime,
		isProgram("dockerd"), isProgram("dockerd", "containerd"), isProgram("containerd-shim-runc-v2"), testbed.IsShoal)
	if err != nil {
		return err
	}
	var subjects []*subject
	for i, name := range names {
		subjects = append(subjects, &subject{name: name, samples: [][]float64{{used[i]}}})
	}
	title := fmt.Sprintf("An idle node with %d services, over %s", idleServiceCount, idleServicesTime)
	printTable(os.Stdout, title, []string{"CPU ms/s"}, subjects)
	return nil
}

// removeServices removes all services, and waits until their containers have stopped.
func (l *startLab) removeServices(ctx context.Context) error {
	node := &many{hosts: []*testbed.Host{l.shoal}}
	return errors.Join(node.tidy(ctx, l.api), awaitNoContainers(ctx, node.hosts))
}

// idleManagers returns the CPU time and the memory of the average manager. Docker Swarm is a part of dockerd, and shoal
// makes dockerd work, so both sides count dockerd, containerd and all processes of shoal.
func (m *many) idleManagers(ctx context.Context) ([]float64, error) {
	managers := m.hosts[:pairManagers]
	programs := []processFilter{isProgram("dockerd"), isProgram("containerd"), testbed.IsShoal}
	used, err := idleCPU(ctx, managers, idleCostTime, programs...)
	if err != nil {
		return nil, err
	}
	var cpu, megabytes float64
	for i, program := range programs {
		cpu += used[i]
		for _, h := range managers {
			resident, err := residentMemory(h, program)
			if err != nil {
				return nil, err
			}
			megabytes += resident
		}
	}
	return []float64{cpu / pairManagers, megabytes / pairManagers}, nil
}

// idleCPU lets the hosts come to rest. Then it returns for each filter how many milliseconds of CPU time per second
// its processes use on all hosts together.
func idleCPU(ctx context.Context, hosts []*testbed.Host, period time.Duration, filters ...processFilter) ([]float64, error) {
	readAfter := func(d time.Duration) ([]time.Duration, error) {
		if err := pause(ctx, d); err != nil {
			return nil, err
		}
		sums := make([]time.Duration, len(filters))
		for i, filter := range filters {
			for _, h := range hosts {
				a, err := activityOfProcesses(h, filter)
				if err != nil {
					return nil, err
				}
				sums[i] += a.cpu
			}
		}
		return sums, nil
	}
	before, err := readAfter(idleCostSettling)
	if err != nil {
		return nil, err
	}
	after, err := readAfter(period)
	if err != nil {
		return nil, err
	}
	rates := make([]float64, len(filters))
	for i := range rates {
		rates[i] = milliseconds(after[i]-before[i]) / period.Seconds()
	}
	return rates, nil
}

// residentMemory returns the megabytes of one program's processes on a host: their anonymous memory, and their mapped
// files once. PSS would divide the files among all hosts of the machine.
func residentMemory(h *testbed.Host, program processFilter) (float64, error) {
	pids, err := h.PIDs(program)
	if err != nil {
		return 0, err
	}
	var anonymous, files int
	for _, pid := range pids {
		kB, err := fields(fmt.Sprintf("/proc/%d/status", pid))
		if err != nil {
			return 0, err
		}
		anonymous += kB["RssAnon"]
		files = max(files, kB["RssFile"])
	}
	return float64(anonymous+files) / 1000, nil
}
