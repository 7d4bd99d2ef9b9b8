package main

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// writeFor is how long each group of clients sends write requests.
const writeFor = 3 * time.Second

// writes measures how many services per second clients can create through the leader of three managers. It
// runs first with the managers' data on their shared disk, and then with the data in memory.
func writes(ctx context.Context, l *lab) error {
	return withMany(ctx, l, 3, 0, func(m *many) error {
		syncs, err := fsyncs(m.bed.Dir())
		if err != nil {
			return err
		}
		fmt.Printf("\nServices created through the API, three managers\nsyncs writers=1 bytes=4096 per_s=%s\n", digits(syncs))
		for _, clients := range []int{1, 16, 128} {
			if err := m.write(ctx, "disk", clients, 0); err != nil {
				return err
			}
		}
		if err := m.toMemory(ctx); err != nil {
			return err
		}
		if err := m.write(ctx, "memory", 128, 0); err != nil {
			return err
		}
		// With all nodes drained, tasks stay unscheduled, so they put load on the managers but not on any engine.
		if err := m.drainAll(ctx); err != nil {
			return err
		}
		return m.write(ctx, "memory", 128, 1)
	})
}

// write lets the given number of clients create services, prints the results and removes the services.
func (m *many) write(ctx context.Context, data string, clients int, replicas uint64) error {
	r, err := m.createServices(ctx, clients, replicas)
	if err != nil {
		return err
	}
	fmt.Printf("writes clients=%d managers=%d replicas=%d data=%s services_per_s=%.0f failed=%d ",
		clients, len(m.hosts), replicas, data, r.perSecond, r.failed)
	fmt.Printf("cpu_us_leader=%s cpu_us_followers=%s cpu_us_clients=%s\n", digits(r.cpu[0]), digits(r.cpu[1]), digits(r.cpu[2]))
	return nil
}

// writeResult is the result of createServices.
type writeResult struct {
	perSecond float64
	failed    int64
	cpu       [3]float64 // microseconds for each service, in the order of cpuTimes
}

// createServices lets clients create services through the leader for writeFor, and then removes all services.
func (m *many) createServices(ctx context.Context, clients int, replicas uint64) (r writeResult, err error) {
	_, leader, err := m.look(ctx)
	if err != nil {
		return r, err
	}
	writers := make([]*writer, clients)
	for i := range writers {
		if writers[i], err = newWriter(ctx, clusterSocket(leader)); err != nil {
			return r, err
		}
		defer writers[i].close()
	}
	service := small("NAME")
	service.Mode.Replicated.Replicas = &replicas
	spec, err := json.Marshal(&service)
	if err != nil {
		return r, err
	}
	before, err := m.cpuTimes(leader)
	if err != nil {
		return r, err
	}
	var done, failed atomic.Int64
	begin := time.Now()
	eachWriter(writers, func(i int, w *writer) {
		for n := 0; time.Since(begin) < writeFor; n++ {
			if err := w.create(bytes.Replace(spec, []byte("NAME"), fmt.Appendf(nil, "c%d-%d", i, n), 1)); err != nil {
				failed.Add(1)
			} else {
				done.Add(1)
			}
		}
	})
	took := time.Since(begin)
	after, err := m.cpuTimes(leader)
	if err != nil {
		return r, err
	}
	r = writeResult{perSecond: float64(done.Load()) / took.Seconds(), failed: failed.Load()}
	for i := range r.cpu {
		r.cpu[i] = float64((after[i] - before[i]).Microseconds()) / float64(done.Load())
	}
	eachWriter(writers, func(_ int, w *writer) { w.removeAll() })
	return r, m.tidy(ctx, m.apis[leader]) // Remove any services that the writers failed to remove.
}

func eachWriter(writers []*writer, do func(i int, w *writer)) {
	var all sync.WaitGroup
	for i, w := range writers {
		all.Go(func() { do(i, w) })
	}
	all.Wait()
}

// cpuTimes returns the CPU time used by the leader's daemon, by all other daemons together, and by this process.
func (m *many) cpuTimes(leader *testbed.Host) (t [3]time.Duration, err error) {
	for _, h := range m.hosts {
		used, err := h.CPUTime(func(argv []string) bool { return len(argv) > 1 && argv[1] == "daemon" })
		if err != nil {
			return t, err
		}
		if h == leader {
			t[0] += used
		} else {
			t[1] += used
		}
	}
	own, err := usageOf(os.Getpid())
	t[2] = own.cpu
	return t, err
}

// toMemory restarts the managers with their data on a tmpfs, to measure their performance without disk I/O.
func (m *many) toMemory(ctx context.Context) error {
	const move = "mount -t tmpfs tmpfs /mnt && cp -a /var/lib/shoal/. /mnt && mount --move /mnt /var/lib/shoal"
	for _, h := range m.hosts {
		if err := h.StopShoal(ctx); err != nil {
			return err
		}
		if err := h.Run(ctx, "/bin/sh", "-c", move).Err(); err != nil {
			return err
		}
		if err := h.StartShoal(ctx); err != nil {
			return err
		}
	}
	return m.whole(ctx, len(m.hosts))
}

// drainAll drains all nodes, so that no tasks are scheduled on them.
func (m *many) drainAll(ctx context.Context) error {
	nodes, leader, err := m.look(ctx)
	for _, n := range nodes {
		if err == nil {
			n.Spec.Availability = swarm.NodeAvailabilityDrain
			err = m.apis[leader].NodeUpdate(ctx, n.ID, n.Version, n.Spec)
		}
	}
	return err
}

// fsyncs returns how many synced writes of 4 KB the disk completes per second.
func fsyncs(dir string) (perSecond float64, err error) {
	f, err := os.Create(filepath.Join(dir, "fsyncs"))
	if err != nil {
		return 0, err
	}
	defer f.Close()
	block := make([]byte, 4096)
	n := 0
	begin := time.Now()
	for ; time.Since(begin) < time.Second; n++ {
		if _, err := f.Write(block); err != nil {
			return 0, err
		}
		if err := f.Sync(); err != nil {
			return 0, err
		}
	}
	return float64(n) / time.Since(begin).Seconds(), nil
}
