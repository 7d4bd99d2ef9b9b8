package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// change is a modification of a volume's data between two replication runs.
type change struct {
	name string
	make func(dir string) error
	cold bool // the home node reads the volume from disk instead of the page cache
}

// largeFile measures the replication of a volume that contains one large file.
func (m *many) largeFile(ctx context.Context, l *lab) error {
	size := int64(l.volumeGB * 1e9)
	scattered := func(dir string) error { return changeLarge(dir+"/file", size, true) }
	return m.copies(ctx, l, "large", fmt.Sprintf("one file of %g GB", l.volumeGB),
		func(dir string) error { return writeLarge(dir+"/file", size) },
		change{name: "1 % changed, in one range", make: func(dir string) error { return changeLarge(dir+"/file", size, false) }},
		change{name: "1 % changed, in scattered pages", make: scattered},
		change{name: "the same, read from the disk", make: scattered, cold: true})
}

// smallFiles measures the replication of a volume that contains many small files.
func (m *many) smallFiles(ctx context.Context, l *lab) error {
	return m.copies(ctx, l, "small", fmt.Sprintf("%d files of %d bytes", smallFileCount, smallFileSize),
		func(dir string) error { return writeSmall(dir, smallFileCount) },
		change{name: "1 % of the files changed", make: func(dir string) error { return writeSmall(dir, smallFileCount/100) }})
}

// copies compares the initial replication of a volume with rsync, and the later incremental replications with
// the initial replication.
func (m *many) copies(ctx context.Context, l *lab, name, what string, fill func(dir string) error, changes ...change) error {
	v, err := m.newVolume(ctx, name, "/data", testbed.WebV1)
	if err != nil {
		return err
	}
	r, err := newRsync(ctx, m.hosts[0], m.hosts[1])
	if err == nil {
		err = fill(v.dir(m.hosts[0]))
	}
	if err != nil {
		return err
	}
	first := &subject{name: "shoal", measure: v.measureCopy(change{}, func(ctx context.Context) (time.Time, error) {
		err := v.firstCopy(ctx)
		return time.Now(), err
	})}
	rivals := []*subject{
		{name: "rsync over ssh", measure: v.measureRsync(r, true)},
		{name: "rsync's daemon, not encrypted", measure: v.measureRsync(r, false)},
		first,
	}
	own := []*subject{first}
	for _, c := range changes {
		own = append(own, &subject{name: c.name, measure: v.measureCopy(c, v.nextCopy)})
	}
	// There is no warm-up round, because it would take minutes and the source data is already in the page
	// cache for each variant.
	for range l.volumeRounds {
		if err := countTurns(ctx, 1, slices.Concat(rivals, own[1:])); err != nil {
			return err
		}
		copied := filepath.Join(v.copyDir(m.hosts[1]), "data")
		if out, err := exec.CommandContext(ctx, "diff", "-rq", v.dir(m.hosts[0]), copied).CombinedOutput(); err != nil {
			return fmt.Errorf("the copy differs: %w\n%.2000s", err, out)
		}
		if err := errors.Join(empty(copied), v.dropCopy(ctx)); err != nil {
			return err
		}
	}
	printTable(os.Stdout, fmt.Sprintf("First copy of %s, until it is on disk (%d rounds)", what, l.volumeRounds), []string{"s", "CPU s"}, rivals)
	printTable(os.Stdout, "Later copies, beside the first, and the daemons' peak memory", []string{"s", "CPU s", "home MB", "copy MB"}, own)
	return errors.Join(empty(v.dir(m.hosts[0])), v.remove(ctx))
}

// prepare gives all benchmark variants the same starting conditions: all pending writes are flushed, and the
// source data is in the page cache unless cold is set.
func (v volume) prepare(cold bool) error {
	unix.Sync()
	if cold {
		return uncache(v.dir(v.hosts[0]))
	}
	return cache(v.dir(v.hosts[0]))
}

func (v volume) measureRsync(r rsync, encrypted bool) func(context.Context) ([]float64, error) {
	return func(ctx context.Context) ([]float64, error) {
		if err := v.prepare(false); err != nil {
			return nil, err
		}
		begin := time.Now()
		cpu, err := r.copy(ctx, v.path(), encrypted)
		figures := []float64{time.Since(begin).Seconds(), cpu.Seconds()}
		return figures, errors.Join(err, empty(r.copyDir()))
	}
}

// measureCopy returns a function that measures run. run replicates the volume and returns the time at which
// replication finished.
func (v volume) measureCopy(c change, run func(context.Context) (time.Time, error)) func(context.Context) ([]float64, error) {
	return func(ctx context.Context) ([]float64, error) {
		var err error
		if c.make != nil {
			err = errors.Join(c.make(v.dir(v.hosts[0])), pause(ctx, shortestPeriod))
		}
		if err = errors.Join(err, v.prepare(c.cold)); err != nil {
			return nil, err
		}
		before, _, err := v.daemons()
		if err != nil {
			return nil, err
		}
		begin := time.Now()
		end, err := run(ctx)
		if err != nil {
			return nil, err
		}
		after, peaks, err := v.daemons()
		return append([]float64{end.Sub(begin).Seconds(), (after - before).Seconds()}, peaks...), err
	}
}

// daemons returns the total CPU time of all daemons, and the peak memory of each daemon since the last call, in MB.
func (m *many) daemons() (cpu time.Duration, peaks []float64, err error) {
	for _, h := range m.hosts {
		pid, err := h.ShoalPID()
		if err != nil {
			return 0, nil, err
		}
		u, err1 := usageOf(pid)
		status, err2 := fields(fmt.Sprintf("/proc/%d/status", pid))
		const resetPeak = "5"
		if err := errors.Join(err1, err2, os.WriteFile(fmt.Sprintf("/proc/%d/clear_refs", pid), []byte(resetPeak), 0)); err != nil {
			return 0, nil, err
		}
		cpu, peaks = cpu+u.all, append(peaks, float64(status["VmHWM"])/1000)
	}
	return cpu, peaks, nil
}
