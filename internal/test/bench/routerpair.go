package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// routerAgainst compares the reverse proxy with that of another binary, in the case of smallRequests. A machine's speed
// changes from second to second, so only many short runs can show a difference of a few percent.
func (l *lab) routerAgainst(ctx context.Context, binary string) error {
	if l.rounds < 2 {
		return fmt.Errorf("invalid value %d for -rounds: use at least 2", l.rounds)
	}
	reference := &lab{shoalPath: binary, manyName: l.manyName + "-reference"}
	return withRoute(ctx, reference, func(loadOther measurement) error {
		return withRoute(ctx, l, func(loadOwn measurement) error {
			other, own := &subject{name: binary, measure: loadOther}, &subject{name: "this build", measure: loadOwn}
			order := []*subject{other, own}
			if err := takeTurns(ctx, 0, order); err != nil {
				return err
			}
			for range l.rounds {
				if err := countTurns(ctx, 1, order); err != nil {
					return err
				}
				slices.Reverse(order)
			}
			columns := []string{"requests/s", "CPU us/request"}
			printTable(os.Stdout, fmt.Sprintf("Reverse proxy, 1 KB, connections kept alive (%d rounds)", l.rounds), columns, []*subject{other, own})
			for i, column := range columns {
				mean, standardError := meanChange(own.column(i), other.column(i))
				fmt.Printf("%s: %+.1f %% in the mean, with a standard error of %.1f\n", column, mean, standardError)
			}
			return nil
		})
	})
}

// withRoute starts a cluster of one node with a route to one task. run gets a measurement of that route.
func withRoute(ctx context.Context, l *lab, run func(measurement) error) error {
	return withMany(ctx, l, 1, 0, func(m *many) error {
		if err := m.bed.ImportWeb(ctx, "."); err != nil {
			return err
		}
		host, client := m.hosts[0], m.bed.Client()
		spec := publish(webService(1), taskPort)
		spec.Labels = map[string]string{"shoal.http": routed, "shoal.http.tls": "off"}
		if err := createService(ctx, m.apis[host], spec); err != nil {
			return err
		}
		url := fmt.Sprintf("http://%s/bytes?n=1024", host.IP)
		fetch := func() error { return client.Run(ctx, "curl", "-fsS", "-H", "Host: "+routed, url).Err() }
		if err := testbed.Poll(ctx, convergence, fetch); err != nil {
			return err
		}
		load := &routeLoad{client: client, host: host, url: url}
		return run(load.measure)
	})
}

// routeLoad sends requests through the reverse proxy of a host.
type routeLoad struct {
	client, host *testbed.Host
	url          string
	cpuTime      time.Duration // The proxy's CPU time at the end of the last run.
}

// measure returns the requests per second, and the reverse proxy's microseconds of CPU time per request.
func (r *routeLoad) measure(ctx context.Context) ([]float64, error) {
	// wrk's shortest duration is a second. After a signal, it stops at the next tenth of a second, and reports as usual.
	said, err := runLoad(ctx, r.client, "timeout", "--preserve-status", "--signal", "INT", "0.25",
		"wrk", "--latency", "-t", "1", "-c", "64", "-H", "Host: "+routed, r.url)
	if err != nil {
		return nil, err
	}
	load, err := parseLoad(said)
	if err != nil {
		return nil, err
	}
	// The proxy's work after a run, such as writing the access log, counts toward the next run.
	total, err := r.host.CPUTime(testbed.IsRouter)
	if err != nil {
		return nil, err
	}
	if total == 0 {
		return nil, fmt.Errorf("found no reverse proxy process of %s: the name of the file must begin with shoal", r.host.ShoalBinary())
	}
	used := total - r.cpuTime
	r.cpuTime = total
	return []float64{load[0], float64(used.Microseconds()) / parseCount(said)}, nil
}
