package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

const (
	pointScale = 67 // 1 GB of tables and indexes
	// pointLoadTime is how long pgbench writes between two deployments. That changes almost every part of the tables.
	pointLoadTime = 20 * time.Second

	maxPointPause   = 500 * time.Millisecond
	maxPointCost    = 2 * time.Second
	maxDataRollback = 12 * time.Second

	// pointDockerfile stands for a short build of an application.
	pointDockerfile = "FROM %s\nRUN sleep 5; echo %d >/build\n"

	pointStack = "points"
	// pointProject has a database, and an application whose image changes. SIGINT is the stop signal of the public image.
	pointProject = `services:
  db:
    image: %s
    entrypoint: [sh, -c, "echo %s >/tmp/given; rm -f /tmp/password; exec postgres-entrypoint postgres -c jit=off"]
    environment: {PGDATA: /var/lib/postgresql/data/files, POSTGRES_PASSWORD_FILE: /tmp/given}
    stop_signal: SIGINT
    ports: ["0.0.0.0:5432:5432"]
    volumes: ["data:/var/lib/postgresql/data"]
  web:
    %s
    ports: ["8080:80"]
    depends_on: [db]
volumes:
  data:
`
)

// restorePoints measures what a restore point costs a deployment and a database under load, and how long a rollback with
// data takes.
func restorePoints(ctx context.Context, l *lab) error {
	return withPointApp(ctx, l, func(app *pointApp) error {
		return app.compare(ctx, min(l.rounds, 3))
	})
}

// pointApp is a Compose project with PostgreSQL.
type pointApp struct {
	host    *testbed.Host
	cluster *client.Client
	db      *database
	file    string
	version int
	// builds makes a deployment build its image.
	builds bool
}

// withPointApp runs a benchmark on a server that has the project.
func withPointApp(ctx context.Context, l *lab, run func(*pointApp) error) error {
	return withMany(ctx, l, 1, 0, func(m *many) error {
		dir, err := os.MkdirTemp("", "shoal-bench-")
		if err != nil {
			return err
		}
		defer func() { _ = os.RemoveAll(dir) }()
		app, err := newPointApp(ctx, m, dir)
		if err != nil {
			return err
		}
		return run(app)
	})
}

func newPointApp(ctx context.Context, m *many, dir string) (*pointApp, error) {
	h := m.hosts[0]
	debian, err := testbed.MakeDebian(ctx)
	if err != nil {
		return nil, err
	}
	if err := errors.Join(debian.Import(ctx, h), m.bed.ImportWeb(ctx, ".")); err != nil {
		return nil, err
	}
	a := &pointApp{host: h, cluster: client.NewUnix(h.Socket()), file: filepath.Join(dir, "compose.yaml")}
	a.db = &database{debian: debian, client: m.bed.Client(), host: h.IP.String(), port: "5432", scale: pointScale}
	if err := a.deploy(ctx, api.PointsNever); err != nil {
		return nil, err
	}
	return a, a.db.initialize(ctx)
}

func (a *pointApp) shoal(ctx context.Context, args ...string) error {
	return a.host.Run(ctx, append([]string{a.host.ShoalBinary()}, args...)...).Err()
}

// deploy gives the application its other image.
func (a *pointApp) deploy(ctx context.Context, policy api.PointPolicy) error {
	image := []string{testbed.WebV1, testbed.WebV2}[a.version%2]
	a.version++
	source := "image: " + image
	if a.builds {
		source = "build: ."
		dockerfile := fmt.Appendf(nil, pointDockerfile, image, time.Now().UnixNano())
		if err := os.WriteFile(filepath.Join(filepath.Dir(a.file), "Dockerfile"), dockerfile, 0o644); err != nil {
			return err
		}
	}
	if err := os.WriteFile(a.file, fmt.Appendf(nil, pointProject, testbed.Postgres, pgPassword, source), 0o644); err != nil {
		return err
	}
	return a.shoal(ctx, "up", "--project-name", pointStack, "--file", a.file, "--pull", "never", "--restore-point", string(policy))
}

// timeDeployment returns the time of a deployment, the longest time without a commit, and the pause.
func (a *pointApp) timeDeployment(policy api.PointPolicy) measurement {
	return func(ctx context.Context) ([]float64, error) {
		var took float64
		var began time.Time
		gap, err := a.db.underLoadAfter(ctx, pointLoadTime, func(ctx context.Context) error {
			began = time.Now()
			defer func() { took = since(began) }()
			return a.deploy(ctx, policy)
		})
		if err != nil || policy == api.PointsNever {
			return []float64{took, milliseconds(gap), 0}, err
		}
		point, err := a.newestPoint(ctx, began)
		return []float64{took, milliseconds(gap), milliseconds(point.Paused)}, err
	}
}

// timeBuild is like timeDeployment, but builds the image.
func (a *pointApp) timeBuild(policy api.PointPolicy) measurement {
	return func(ctx context.Context) ([]float64, error) {
		a.builds = true
		defer func() { a.builds = false }()
		return a.timeDeployment(policy)(ctx)
	}
}

// newestPoint returns the point that was made since a time. It waits until the node has stored it, so that this work does
// not disturb the next measurement.
func (a *pointApp) newestPoint(ctx context.Context, after time.Time) (api.PointStatus, error) {
	for {
		points, err := a.cluster.RestorePoints(ctx, pointStack)
		if err != nil || len(points) == 0 || points[0].Time.Before(after) {
			return api.PointStatus{}, errors.Join(err, errors.New("the deployment has made no restore point"))
		}
		if !points[0].Storing {
			return points[0], nil
		}
		if err := pause(ctx, time.Second/4); err != nil {
			return api.PointStatus{}, err
		}
	}
}

// timeRollback ruins the data after a deployment, and returns the time from the start of a rollback with data until the
// database and the application serve again, the longest time without a commit, and the time of the command.
func (a *pointApp) timeRollback(ctx context.Context) ([]float64, error) {
	if _, err := a.timeDeployment(api.PointsAuto)(ctx); err != nil {
		return nil, err
	}
	if err := a.db.client.Run(ctx, a.db.command("psql", "-c", "DELETE FROM pgbench_history")...).Err(); err != nil {
		return nil, err
	}
	var serves, took float64
	var began time.Time
	gap, err := a.db.underLoad(ctx, func(ctx context.Context) error {
		began = time.Now()
		defer func() { took = since(began) }()
		both, ctx := errgroup.WithContext(ctx)
		both.Go(func() error { return a.shoal(ctx, "stack", "rollback", "--with-data", "--yes", pointStack) })
		both.Go(func() error {
			defer func() { serves = since(began) }()
			return a.awaitRestart(ctx)
		})
		return both.Wait()
	})
	if err != nil {
		return nil, err
	}
	a.version--
	clear(a.db.committed) // The rollback undoes commits on purpose. verify still compares the accounts with their history.
	_, err = a.db.verify(ctx)
	_, pointErr := a.newestPoint(ctx, began)
	return []float64{serves, milliseconds(gap), took}, errors.Join(err, pointErr)
}

// awaitRestart waits until the application has stopped, and then until the application and the database answer again.
func (a *pointApp) awaitRestart(ctx context.Context) error {
	hasStopped := false
	return testbed.Poll(ctx, copyTime, func() error {
		if _, err := a.db.client.Get("http://" + a.db.host + ":8080/"); err != nil {
			hasStopped = true
			return err
		}
		if !hasStopped {
			return errors.New("the application has not stopped")
		}
		return a.db.client.Run(ctx, a.db.command("pg_isready")...).Err()
	})
}

func (a *pointApp) compare(ctx context.Context, rounds int) error {
	first, err := a.timeDeployment(api.PointsAuto)(ctx)
	if err != nil {
		return err
	}
	deployments := []*subject{
		{name: "without a restore point", measure: a.timeDeployment(api.PointsNever)},
		{name: "with a restore point", measure: a.timeDeployment(api.PointsAuto)},
		{name: "a build, without a restore point", measure: a.timeBuild(api.PointsNever)},
		{name: "a build, with a restore point", measure: a.timeBuild(api.PointsAuto)},
	}
	if err := countTurns(ctx, rounds, deployments); err != nil {
		return err
	}
	if _, err := a.db.verify(ctx); err != nil {
		return err
	}
	point, err := a.newestPoint(ctx, time.Time{})
	if err != nil {
		return err
	}
	title := fmt.Sprintf("A new image beside PostgreSQL with %d MB of files, pgbench with %d clients (%d rounds)", point.Bytes/1e6, pgClients, rounds)
	printTable(os.Stdout, title, []string{"ms for shoal up", "ms without a commit"}, deployments)
	rollbacks := []*subject{{name: "stack rollback --with-data", measure: a.timeRollback}}
	if err := countTurns(ctx, rounds, rollbacks); err != nil {
		return err
	}
	printTable(os.Stdout, "A rollback with data", []string{"ms until all serve", "ms without a commit", "ms for the command"}, rollbacks)
	fmt.Printf("With the first point, the deployment took %s ms, and the pause %s ms.\n", digits(first[0]), digits(first[2]))
	reportTarget("the longest pause", slices.Max(deployments[1].column(2)), maxPointPause)
	reportTarget("a point adds", median(deployments[1].column(0))-median(deployments[0].column(0)), maxPointCost)
	reportTarget("after a build, a point adds", median(deployments[3].column(0))-median(deployments[2].column(0)), maxPointCost)
	reportTarget("a rollback with data", median(rollbacks[0].column(0)), maxDataRollback)
	return nil
}

func reportTarget(what string, ms float64, limit time.Duration) {
	verdict := "met"
	if ms > milliseconds(limit) {
		verdict = "MISSED"
	}
	fmt.Printf("%s: %s ms; the target of %s is %s\n", strings.ToUpper(what[:1])+what[1:], digits(ms), limit, verdict)
}

// steadyPoints measures what a restore point costs a deployment at 100 transactions a second, without and with a continuous
// backup, which knows the changed blocks.
func steadyPoints(ctx context.Context, l *lab) error {
	return withPointApp(ctx, l, func(app *pointApp) error {
		app.db.loadArgs = []string{"--rate=100"}
		if _, err := app.timeDeployment(api.PointsAuto)(ctx); err != nil {
			return err
		}
		never := &subject{name: "without a restore point", measure: app.timeDeployment(api.PointsNever)}
		plain := &subject{name: "with a restore point", measure: app.timeDeployment(api.PointsAuto)}
		followed := &subject{name: "with a restore point and a continuous backup", measure: plain.measure}
		rounds := min(l.rounds, 3)
		if err := countTurns(ctx, rounds, []*subject{never, plain}); err != nil {
			return err
		}
		if err := (backupLab{app}).sh(ctx, `mkdir shoal; "$0" backup save --all --every 1d --continuous shoal`); err != nil {
			return err
		}
		if err := countTurns(ctx, rounds, []*subject{followed}); err != nil {
			return err
		}
		title := fmt.Sprintf("A new image beside PostgreSQL at 100 transactions a second (%d rounds)", rounds)
		printTable(os.Stdout, title, []string{"ms for shoal up", "ms without a commit"}, []*subject{never, plain, followed})
		reportTarget("with a continuous backup, a point adds", median(followed.column(0))-median(never.column(0)), time.Second)
		_, err := app.db.verify(ctx)
		return err
	})
}
