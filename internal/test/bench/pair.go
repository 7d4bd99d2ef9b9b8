package main

import (
	"context"
	"fmt"
	"os"
	"time"

	"golang.org/x/sync/errgroup"
)

// These are the indexes of the two sides of a comparison.
const (
	ours = iota
	theirs
)

// pairManagers is the number of managers in each cluster of a comparison. Each cluster also has one worker.
const pairManagers = 3

// metric is one row of a comparison.
type metric struct {
	name, unit     string
	higherIsBetter bool
	noise          float64      // the share by which the results of one build vary, if that is more than usualNoise
	samples        [2][]float64 // indexed by side, then by round
}

// trial is one step of a comparison. It finds a cluster as the previous trial has left it.
type trial struct {
	metrics []*metric
	// run returns one value for each metric.
	run func(*many, context.Context) ([]float64, error)
	// A passive trial only observes the clusters for a long time. It runs once, and on both clusters at the same time.
	passive bool
}

// comparison runs the same trials with this build and with another orchestrator.
type comparison struct {
	names    [2]string
	binaries [2]string // "" stands for Docker Swarm
	trials   []trial
}

// run measures all rounds. Each round has new clusters, so that no fault affects a later round.
func (c *comparison) run(ctx context.Context, bed string, rounds int) error {
	if rounds < 1 {
		return fmt.Errorf("invalid value %d for -rounds: use at least 1", rounds)
	}
	with := func(side int, run func(*many) error) error {
		l := &lab{shoalPath: c.binaries[side], manyName: fmt.Sprint(bed, side)}
		return withMany(ctx, l, pairManagers, 1, run)
	}
	fmt.Fprintf(os.Stderr, "%s, load average %s\n", time.Now().Format(time.DateTime), loadAverage())
	for round := range rounds {
		err := with(theirs, func(other *many) error {
			return with(ours, func(own *many) error { return c.runRound(ctx, round, [2]*many{own, other}) })
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// runRound lets the clusters take turns in each trial. The side that begins changes with each round.
func (c *comparison) runRound(ctx context.Context, round int, clusters [2]*many) error {
	for _, t := range c.trials {
		if t.passive && round > 0 {
			continue
		}
		turns, ctx := errgroup.WithContext(ctx)
		if !t.passive {
			turns.SetLimit(1)
		}
		for turn := range clusters {
			side := (round + turn) % len(clusters)
			turns.Go(func() error { return c.runTrial(ctx, t, side, clusters[side]) })
		}
		if err := turns.Wait(); err != nil {
			return err
		}
	}
	return nil
}

func (c *comparison) runTrial(ctx context.Context, t trial, side int, cluster *many) error {
	values, err := t.run(cluster, ctx)
	if err != nil {
		return fmt.Errorf("%s: %s: %w", c.names[side], t.metrics[0].name, err)
	}
	for i, m := range t.metrics {
		m.samples[side] = append(m.samples[side], values[i])
		fmt.Fprintf(os.Stderr, "%s %s: %s: %s\n", time.Now().Format(time.TimeOnly), c.names[side], m.name, m.format(values[i]))
	}
	return nil
}

func (c *comparison) metrics() (all []*metric) {
	for _, t := range c.trials {
		all = append(all, t.metrics...)
	}
	return all
}
