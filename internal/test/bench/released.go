package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"time"

	"github.com/docker/docker/api/types/swarm"

	"github.com/shoal-cluster/shoal/internal/test/releasetest"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// againstReleased compares this build with the last release, in the trials of againstSwarm and in those that need shoal.
func (l *lab) againstReleased(ctx context.Context, only string) error {
	if only != "" && only != "router" {
		return fmt.Errorf(`invalid value %q for -only: with -against released, use "router"`, only)
	}
	released, err := releasedBinary(ctx)
	if err != nil {
		return err
	}
	if only == "router" {
		return l.routerAgainst(ctx, released)
	}
	c := &comparison{
		names:    [2]string{"this build", releasetest.LastNumber},
		binaries: [2]string{l.shoalPath, released},
		trials:   append(shoalTrials(), clusterTrials()...),
	}
	if err := c.run(ctx, l.manyName, l.rounds); err != nil {
		return err
	}
	fmt.Print(c.markdown())
	return nil
}

func releasedBinary(ctx context.Context) (string, error) {
	if path := os.Getenv("SHOAL_RELEASED_BIN"); path != "" {
		return path, nil
	}
	root, err := os.Getwd()
	if err != nil {
		return "", err
	}
	return releasetest.Build(ctx, root, releasetest.LastCommit)
}

// shoalTrials returns the trials that Docker Swarm does not take part in. They leave all nodes ready, and no services.
func shoalTrials() []trial {
	return []trial{
		{run: (*many).timeCommand, metrics: []*metric{{name: "`shoal service ls`", unit: "ms"}}},
		// The resolution of this result, writeEvery, is half of its usual value.
		{run: (*many).timeLeaderKill, metrics: []*metric{{name: "leader killed (-9), until a write succeeds", unit: "ms", noise: 0.5}}},
		{run: (*many).requestRates, metrics: append(asRate("1 KB from a published port"), asRate("1 KB through the reverse proxy")...)},
		{run: (*many).timeEdit, metrics: inSeconds("`shoal up`, from an edit to live")},
	}
}

func (m *many) timeCommand(context.Context) ([]float64, error) {
	var times []float64
	for range runsPerRound {
		begin := time.Now()
		if err := m.hosts[0].Shoal("service", "ls").Err(); err != nil {
			return nil, err
		}
		times = append(times, since(begin))
	}
	return []float64{median(times)}, nil
}

func (m *many) timeLeaderKill(ctx context.Context) ([]float64, error) {
	killed := losses()[0]
	_, written, err := m.loseLeader(ctx, killed, 0)
	return []float64{written}, err
}

// requestRates loads a task on the worker, first through its published port and then through the reverse proxy.
func (m *many) requestRates(ctx context.Context) (rates []float64, err error) {
	api, worker := m.apis[m.hosts[0]], m.hosts[pairManagers]
	spec := publish(webService(1), meshPort)
	spec.Name = "routed"
	spec.Labels = map[string]string{"shoal.http": routed, "shoal.http.tls": "off"}
	spec.TaskTemplate.Placement = &swarm.Placement{Constraints: []string{"node.role==worker"}}
	if err := createService(ctx, api, spec); err != nil {
		return nil, err
	}
	for _, port := range []int{meshPort, 80} {
		url := fmt.Sprintf("http://%s:%d/bytes?n=1024", worker.IP, port)
		fetch := func() error { return m.bed.Client().Run(ctx, "curl", "-fsS", "-H", "Host: "+routed, url).Err() }
		if err := testbed.Poll(ctx, convergence, fetch); err != nil {
			return nil, err
		}
		load, err := wrk(ctx, m.bed.Client(), url, []string{"-c", "64", "-H", "Host: " + routed})
		if err != nil {
			return nil, err
		}
		rates = append(rates, load[0])
	}
	return rates, removeService(ctx, api, m.engines[worker], spec.Name)
}

// timeEdit deploys the app of the experiment edit, and measures its second deployment.
func (m *many) timeEdit(ctx context.Context) (_ []float64, err error) {
	dir, err := os.MkdirTemp("", "shoal-bench-")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	app := newShoalApp(filepath.Join(dir, "edited"), m.hosts, m.bed.Client(), 1)
	edits := &subject{name: "shoal up", measure: app.measure}
	if err := takeTurns(ctx, 1, []*subject{edits}); err != nil {
		return nil, err
	}
	if err := app.run(ctx, "down"); err != nil {
		return nil, err
	}
	return []float64{median(edits.column(0)) / 1000}, awaitNoContainers(ctx, m.hosts)
}
