package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

const (
	streamService = "streams"
	// remoteStreamSize is what a slow link of the testbed carries in a few seconds.
	remoteStreamSize = 100 << 20
	localStreamSize  = 1 << 30
)

// streamScripts move the file "data" into and out of the container or service $1, with the program $0.
var streamScripts = []struct{ column, script string }{
	{"ms for cp in", `"$0" cp data "$1":/tmp/data`},
	{"cp out", `"$0" cp "$1":/tmp/data - >/dev/null`},
	{"exec in", `"$0" exec -i "$1" dd of=/dev/null bs=1M <data`},
	{"exec out", `"$0" exec "$1" dd if=/tmp/data bs=1M >/dev/null`},
}

// streams compares "cp" and "exec" with Docker's client, which reaches the same container through its engine. It then
// repeats shoal's commands through SSH.
func streams(ctx context.Context, l *lab) (err error) {
	dir, err := os.MkdirTemp("", "shoal-bench-")
	if err != nil {
		return err
	}
	defer func() { _ = os.RemoveAll(dir) }()
	if err := writeRandom(dir+"/data", localStreamSize); err != nil {
		return err
	}
	if err := l.shoal.Shoal("service", "create", "--quiet", "--no-resolve-image", "--name", streamService, testbed.WebV1).Err(); err != nil {
		return err
	}
	defer func() { err = errors.Join(err, l.shoal.Shoal("service", "rm", streamService).Err()) }()
	found := l.shoal.EngineDocker("ps", "-q", "--filter", "name="+streamService)
	if err := found.Err(); err != nil {
		return err
	}
	local := func(program, target string, env ...string) measurement {
		return timeStreams(l.shoal, func(script string) []string {
			return append(append([]string{"env", "--chdir", dir}, env...), "sh", "-ec", script, program, target)
		})
	}
	subjects := []*subject{
		{name: "docker", measure: local("docker", strings.TrimSpace(found.Stdout), "DOCKER_HOST=unix:///run/docker.sock")},
		{name: "shoal", measure: local(l.shoal.ShoalBinary(), streamService)},
	}
	if err := takeTurns(ctx, l.rounds, subjects); err != nil {
		return err
	}
	printStreams(fmt.Sprintf("1 GB on the same node (%d rounds)", l.rounds), subjects)
	if err := os.Truncate(dir+"/data", remoteStreamSize); err != nil {
		return err
	}
	return l.withSSHLogin(ctx, func(login sshLogin) error {
		remote := []*subject{{name: "shoal", measure: timeStreams(login.client, func(script string) []string {
			return append(login.script(dir, script), "shoal", streamService)
		})}}
		if err := countTurns(ctx, 1, remote); err != nil {
			return err
		}
		printStreams(fmt.Sprintf("100 MB through SSH, with round trips of %s", remoteRoundTrip), remote)
		return nil
	})
}

func timeStreams(h *testbed.Host, commandOf func(script string) []string) measurement {
	return func(ctx context.Context) (times []float64, _ error) {
		for _, s := range streamScripts {
			begin := time.Now()
			if err := h.Run(ctx, commandOf(s.script)...).Err(); err != nil {
				return nil, err
			}
			times = append(times, since(begin))
		}
		return times, nil
	}
}

func printStreams(title string, subjects []*subject) {
	var columns []string
	for _, s := range streamScripts {
		columns = append(columns, s.column)
	}
	printTable(os.Stdout, title, columns, subjects)
}
