package main

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"time"

	"github.com/docker/docker/api/types/container"
	"github.com/docker/docker/api/types/filters"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

const (
	editReplicas = 3
	// largeImageMB is the size of a layer that does not change, such as an application's libraries.
	largeImageMB = 500
	// maxTransferMB fails the experiment if a large part of that layer travels between the nodes.
	maxTransferMB = largeImageMB / 20

	editDockerfile = "FROM " + testbed.WebV1 + `
RUN dd if=/dev/urandom of=/libraries bs=1M count=%d
COPY code /
ENV VERSION=%s
`
	// editProject has no update_config, so that the defaults are measured. The worker listens on no port.
	editProject = `services:
  web:
    build: .
    ports: ["%s:80"]
    deploy: {replicas: %d}
  worker:
    build: .
    entrypoint: [sh, -c, "trap 'exit 0' TERM; sleep 1000000 & wait"]
    labels: {bench.worker: %s}
    depends_on: [web]
`
)

// edit measures the time from changing one line of a built app until the new version serves everywhere, with
// "docker-compose up" and with "shoal up" on the same engine.
func edit(ctx context.Context, l *lab) error {
	title := "From an edit to live: three replicas and a worker on one node"
	return compareEdits(ctx, l, title, []*testbed.Host{l.shoal}, l.client, 1)
}

// editLarge is like edit, but the image is large, and shoal runs the app on three nodes.
func editLarge(ctx context.Context, l *lab) error {
	return withMany(ctx, l, 1, 2, func(m *many) error {
		title := fmt.Sprintf("From an edit to live with an image of %d MB: shoal on three nodes, Compose on one", largeImageMB)
		return compareEdits(ctx, l, title, m.hosts, m.bed.Client(), largeImageMB)
	})
}

func compareEdits(ctx context.Context, l *lab, title string, hosts []*testbed.Host, client *testbed.Host, sizeMB int) (err error) {
	dir, err := os.MkdirTemp("", "shoal-bench-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	h := hosts[0]
	url := func(port string) string { return "http://" + h.IP.String() + ":" + port }
	// Compose cannot publish one port for several replicas.
	compose := &editedApp{
		dir: filepath.Join(dir, "plain"), hosts: hosts[:1], client: client, sizeMB: sizeMB,
		ports: "8091-8093", urls: []string{url("8091"), url("8092"), url("8093")},
		command: []string{"env", "DOCKER_HOST=unix:///run/docker.sock", "docker-compose"}, up: []string{"up", "--detach", "--build"},
	}
	shoal := newShoalApp(filepath.Join(dir, "edited"), hosts, client, sizeMB)
	subjects := []*subject{
		{name: "docker-compose up -d --build", measure: compose.measure},
		{name: "shoal up", measure: shoal.measure},
	}
	if err := takeTurns(ctx, l.rounds, subjects); err != nil {
		return err
	}
	columns := []string{"ms until live", "ms until the command returns", "ms without an answer"}
	printTable(os.Stdout, fmt.Sprintf("%s (%d rounds)", title, l.rounds), columns, subjects)
	if len(hosts) > 1 {
		transferred := subjects[1].column(len(columns))
		fmt.Printf("The nodes exchanged %s MB in a round.\n", digits(median(transferred)))
		if median(transferred) > maxTransferMB {
			return errors.New("more than the changed layer has traveled between the nodes")
		}
	}
	return errors.Join(compose.run(ctx, "down"), shoal.run(ctx, "down"))
}

// editedApp is a Compose project together with the tool that deploys it.
type editedApp struct {
	dir         string
	hosts       []*testbed.Host
	client      *testbed.Host
	sizeMB      int
	ports       string
	urls        []string
	command, up []string
	// mustServe makes a failed request an error, once the app has been deployed.
	mustServe bool
	round     int
}

// newShoalApp returns the project that "shoal up" deploys from the first host.
func newShoalApp(dir string, hosts []*testbed.Host, client *testbed.Host, sizeMB int) *editedApp {
	return &editedApp{
		dir: dir, hosts: hosts, client: client, sizeMB: sizeMB,
		ports: "8090", urls: []string{"http://" + hosts[0].IP.String() + ":8090"},
		command: []string{hosts[0].ShoalBinary()}, up: []string{"up"}, mustServe: true,
	}
}

func (a *editedApp) run(ctx context.Context, args ...string) error {
	argv := append([]string{"sh", "-c", `cd "$0" && exec "$@"`, a.dir}, a.command...)
	return a.hosts[0].Run(ctx, append(argv, args...)...).Err()
}

func (a *editedApp) write(version string) error {
	file := func(name, content string) error {
		return os.WriteFile(filepath.Join(a.dir, name), []byte(content), 0o644)
	}
	return errors.Join(
		os.MkdirAll(a.dir, 0o755),
		file("Dockerfile", fmt.Sprintf(editDockerfile, a.sizeMB, version)),
		file("docker-compose.yml", fmt.Sprintf(editProject, a.ports, editReplicas, filepath.Base(a.dir))),
		file("code", version),
	)
}

// measure returns the columns of the table, and then the megabytes that the nodes have exchanged.
func (a *editedApp) measure(ctx context.Context) ([]float64, error) {
	a.round++
	version := fmt.Sprintf("%s-%d", filepath.Base(a.dir), a.round)
	if err := a.write(version); err != nil {
		return nil, err
	}
	trafficBefore, err := a.traffic()
	if err != nil {
		return nil, err
	}
	begin := time.Now()
	finished := make(chan error, 1)
	var returned float64
	go func() {
		err := a.run(ctx, a.up...)
		returned = since(begin)
		finished <- err
	}()
	seen, err := a.watch(ctx, version, finished)
	if err != nil {
		return nil, err
	}
	if a.mustServe && a.round > 1 && seen.outage > 0 {
		return nil, fmt.Errorf("requests have failed for %s", seen.outage)
	}
	workerStart, err := a.workerStart(ctx, begin)
	if err != nil {
		return nil, err
	}
	traffic, err := a.traffic()
	live := max(seen.live.Sub(begin), workerStart.Sub(begin))
	return []float64{milliseconds(live), returned, milliseconds(seen.outage), float64(traffic-trafficBefore) / (1 << 20)}, err
}

// answers is what a client has seen during a deployment.
type answers struct {
	// live is when each new replica had answered, and no old one answered anymore.
	live   time.Time
	outage time.Duration
}

// watch sends requests on new connections until the command has finished, and all replicas have the version.
func (a *editedApp) watch(ctx context.Context, version string, finished <-chan error) (seen answers, err error) {
	replicas := map[string]bool{}
	var deadline time.Time
	for last := time.Now(); deadline.IsZero() || len(replicas) < editReplicas; time.Sleep(20 * time.Millisecond) {
		select {
		case err := <-finished:
			if err != nil {
				return seen, err
			}
			deadline = time.Now().Add(convergence)
		default:
		}
		if ctx.Err() != nil || !deadline.IsZero() && time.Now().After(deadline) {
			return seen, fmt.Errorf("only %d replicas answer with version %s", len(replicas), version)
		}
		answered := false
		for _, url := range a.urls {
			answer, err := a.client.Get(url)
			if err != nil || answer.Code != http.StatusOK {
				continue
			}
			answered = true
			if answer.Version != version || !replicas[answer.Hostname] {
				seen.live = time.Now()
			}
			if answer.Version == version {
				replicas[answer.Hostname] = true
			}
		}
		if !answered {
			seen.outage += time.Since(last)
		}
		last = time.Now()
	}
	return seen, nil
}

// workerStart returns when the worker's new container has started.
func (a *editedApp) workerStart(ctx context.Context, after time.Time) (time.Time, error) {
	options := container.ListOptions{Filters: filters.NewArgs(filters.Arg("label", "bench.worker="+filepath.Base(a.dir)))}
	for _, h := range a.hosts {
		engine, err := h.Engine()
		if err != nil {
			return time.Time{}, err
		}
		defer engine.Close()
		running, err := engine.ContainerList(ctx, options)
		if err != nil {
			return time.Time{}, err
		}
		for _, c := range running {
			details, err := engine.ContainerInspect(ctx, c.ID)
			if err != nil {
				return time.Time{}, err
			}
			if started, err := time.Parse(time.RFC3339Nano, details.State.StartedAt); err == nil && started.After(after) {
				return started, nil
			}
		}
	}
	return time.Time{}, errors.New("the worker was not replaced")
}

// traffic returns the bytes that the nodes have received so far.
func (a *editedApp) traffic() (received uint64, err error) {
	for _, h := range a.hosts {
		t, err := h.Traffic()
		if err != nil {
			return 0, err
		}
		received += t.Received
	}
	return received, nil
}
