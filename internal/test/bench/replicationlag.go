package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// replicated is a highly available volume, which may have a database.
type replicated struct {
	volume
	db *database
}

// replicationPeriod describes the replication during one measurement.
type replicationPeriod struct {
	rounds                            int
	length, lag, paused, longestPause time.Duration
	cpu                               time.Duration // of all daemons
	memory                            float64       // the peak of the largest daemon, in MB
}

func (p replicationPeriod) String() string {
	percent := func(d time.Duration) string { return digits(100 * d.Seconds() / p.length.Seconds()) }
	return fmt.Sprintf("%d transfers, lag up to %s s, paused %s %% and up to %s ms, daemons use %s %% of a core",
		p.rounds, digits(p.lag.Seconds()), percent(p.paused), digits(milliseconds(p.longestPause)), percent(p.cpu))
}

// awaitIdle waits until the replica has all data.
func (r *replicated) awaitIdle(ctx context.Context) error {
	begin := time.Now()
	return testbed.Poll(ctx, copyTime, func() error {
		s, err := r.status(ctx)
		if err == nil && (len(s.Copies) == 0 || s.Copies[0].At.Before(begin) || s.Copies[0].Lag > 0) {
			return fmt.Errorf("the volume replica is not in sync: %+v", s.Copies)
		}
		return err
	})
}

// observe watches the replication while load runs. The lag assumes that load writes all the time.
func (r *replicated) observe(ctx context.Context, load func() error) (p replicationPeriod, _ error) {
	earlier, logErr := r.pauses()
	cpuBefore, _, cpuErr := r.daemons()
	if err := errors.Join(logErr, cpuErr); err != nil {
		return p, err
	}
	begin := time.Now()
	ended := make(chan error, 1)
	go func() { ended <- load() }()
	for len(ended) == 0 && pause(ctx, 50*time.Millisecond) == nil {
		p.lag = max(p.lag, min(time.Since(begin), time.Since(r.replicaTime())))
	}
	loadErr := <-ended
	p.length = time.Since(begin)
	pauses, logErr := r.pauses()
	cpu, peaks, cpuErr := r.daemons()
	for _, peak := range peaks {
		p.memory = max(p.memory, peak)
	}
	p.cpu = cpu - cpuBefore
	for h, all := range pauses {
		for _, length := range all[len(earlier[h]):] {
			p.rounds++
			p.paused += length
			p.longestPause = max(p.longestPause, length)
		}
	}
	return p, errors.Join(loadErr, logErr, cpuErr)
}

// replicaTime returns the start of the last transfer that is on the replica's disk. The data is slightly newer.
func (r *replicated) replicaTime() time.Time {
	var record struct{ At time.Time }
	for _, h := range r.hosts {
		if raw, err := os.ReadFile(filepath.Join(r.copyDir(h), "../shoal-data.json")); err == nil {
			_ = json.Unmarshal(raw, &record) // A missing time counts as lag.
		}
	}
	return record.At
}

// pauses returns the pause of each round so far, from the logs of the daemons.
func (r *replicated) pauses() (map[*testbed.Host][]time.Duration, error) {
	round := regexp.MustCompile(`replication round ended.*?"paused": ?([0-9.]+)`)
	all := map[*testbed.Host][]time.Duration{}
	for _, h := range r.hosts {
		log, err := os.ReadFile(filepath.Join(h.Dir(), "log", "shoal.log"))
		if err != nil {
			return nil, err
		}
		for _, match := range round.FindAllSubmatch(log, -1) {
			length, err := time.ParseDuration(string(match[1]) + "s")
			if err != nil {
				return nil, err
			}
			all[h] = append(all[h], length)
		}
	}
	if len(all) == 0 {
		return nil, errors.New("no daemon has logged a round of replication")
	}
	return all, nil
}
