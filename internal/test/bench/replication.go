package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

const (
	steadyTime     = 30 * time.Second // at 100 transactions a second
	fullLoadTime   = 10 * time.Second
	idleVolumeTime = 10 * time.Second

	maxReplicationPause = 250 * time.Millisecond
	maxSmallLag         = 5 * time.Second // up to 1 GB
	maxLargeLag         = time.Minute
)

// replication measures the lag of a highly available volume with PostgreSQL, and what the replication costs the database.
// The throughput is only compared up to 1 GB, because that takes a second database.
func replication(ctx context.Context, l *lab) error {
	return withMany(ctx, l, 3, 0, func(m *many) error {
		debian, err := testbed.MakeDebian(ctx)
		if err != nil {
			return err
		}
		for _, h := range m.hosts {
			if err := debian.Import(ctx, h); err != nil {
				return err
			}
		}
		scale := max(int(l.replicationGB*pointScale), 1)
		r := &replicated{volume: volume{m, "replicated"}}
		if r.db, err = r.startPostgres(ctx, debian, api.HALabel, "5432", scale); err != nil {
			return err
		}
		if l.replicationGB > 1 {
			return r.reportLag(ctx, maxLargeLag)
		}
		plain, err := volume{m, "plain"}.startPostgres(ctx, debian, api.HomeLabel, "5433", scale)
		if err != nil {
			return err
		}
		if err := r.reportLag(ctx, maxSmallLag); err != nil {
			return err
		}
		return r.compareThroughput(ctx, plain, min(l.rounds, 3))
	}, "--log-level", "debug")
}

// startPostgres creates the volume with a label, and a service with pgbench's tables. The client connects to the home node.
func (v volume) startPostgres(ctx context.Context, debian testbed.Debian, label, port string, scale int) (*database, error) {
	mount := fmt.Sprintf("type=volume,source=%s,target=%s,volume-label=%s=true", v.name, pgData, label)
	create := []string{"service", "create", "--quiet", "--no-resolve-image", "--name", v.name, "--mount", mount, "--publish", port + ":5432"}
	if err := v.hosts[0].Shoal(append(create, postgresArgs()...)...).Err(); err != nil {
		return nil, err
	}
	s, err := v.status(ctx)
	if err != nil {
		return nil, err
	}
	d := &database{debian: debian, client: v.bed.Client(), port: port, scale: scale}
	for _, h := range v.hosts {
		if h.Name == s.Node {
			d.host = h.IP.String()
		}
	}
	if err := d.initialize(ctx); err != nil {
		return nil, err
	}
	return d, d.client.Run(ctx, d.command("psql", "-c", "CHECKPOINT")...).Err()
}

// throughput runs pgbench's default transaction, and returns the transactions per second.
func (d *database) throughput(ctx context.Context, period time.Duration, flags ...string) (tps float64, err error) {
	flags = append(flags, "--no-vacuum", fmt.Sprint("--client=", pgClients), fmt.Sprint("--time=", period.Seconds()))
	result := d.client.Run(ctx, d.command("pgbench", flags...)...)
	_, number, _ := strings.Cut(result.Stdout, "tps = ")
	_, err = fmt.Sscan(number, &tps)
	return tps, errors.Join(result.Err(), err)
}

func (r *replicated) reportLag(ctx context.Context, maxLag time.Duration) error {
	if err := r.awaitIdle(ctx); err != nil {
		return err
	}
	idle, err := r.observe(ctx, func() error { return pause(ctx, idleVolumeTime) })
	if err != nil {
		return err
	}
	steady, err := r.observe(ctx, func() error {
		_, err := r.db.throughput(ctx, steadyTime, "--rate=100")
		return err
	})
	if err != nil {
		return err
	}
	fmt.Printf("\nContinuous replication of PostgreSQL with %.1f GB of tables\n", float64(r.db.scale)/pointScale)
	fmt.Printf("Idle for %s: %d transfers, paused for %s\n", idleVolumeTime, idle.rounds, idle.paused)
	fmt.Printf("At 100 transactions a second: %s\n", steady)
	reportTarget("the longest lag", milliseconds(steady.lag), maxLag)
	reportTarget("the longest pause", milliseconds(steady.longestPause), maxReplicationPause)
	reportTarget("all pauses", milliseconds(steady.paused), steadyTime/50)
	return nil
}

func (r *replicated) compareThroughput(ctx context.Context, plain *database, rounds int) error {
	without := func(ctx context.Context) ([]float64, error) {
		if err := pause(ctx, maxSmallLag); err != nil { // The last transfer of the other database must not slow this one.
			return nil, err
		}
		tps, err := plain.throughput(ctx, fullLoadTime)
		return []float64{tps}, err
	}
	with := func(ctx context.Context) ([]float64, error) {
		var tps float64
		seen, err := r.observe(ctx, func() (err error) {
			tps, err = r.db.throughput(ctx, fullLoadTime)
			return err
		})
		fmt.Printf("At full load: %s\n", seen)
		return []float64{tps}, err
	}
	subjects := []*subject{{name: "without a replica", measure: without}, {name: api.HALabel + "=true", measure: with}}
	if err := countTurns(ctx, rounds, subjects); err != nil {
		return err
	}
	printTable(os.Stdout, fmt.Sprintf("pgbench with %d clients (%d rounds)", pgClients, rounds), []string{"transactions/s"}, subjects)
	return nil
}
