package main

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/backupservers"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

const (
	continuousStack = "shop"
	// referenceStack is the same project without a backup.
	referenceStack = "reference"
	uploadSize     = 20_000
	volumesDir     = "/var/lib/docker/volumes"

	// continuousProject has a database, and an application that stores a random upload each second. While the file "on"
	// exists, the database copies its finished WAL files to a volume that has no backup.
	continuousProject = `services:
  db:
    image: %[1]s
    entrypoint:
      - sh
      - -c
      - echo %[2]s >/tmp/given; rm -f /tmp/password; chmod 777 /archive;
        exec postgres-entrypoint postgres -c jit=off -c archive_mode=on -c 'archive_command=test ! -e /archive/on || cp %%p /archive/%%f'
    environment: {PGDATA: /var/lib/postgresql/data/files, POSTGRES_PASSWORD_FILE: /tmp/given}
    stop_signal: SIGINT
    deploy: &quick {update_config: {monitor: 300ms}} # A restore would wait 5 s, which hides the time for the data.
    ports: ["0.0.0.0:%[3]d:5432"]
    volumes: ["data:/var/lib/postgresql/data", "archive:/archive"]
  web:
    image: %[4]s
    entrypoint: [sh, -c, "while sleep 1; do head -c %[5]d /dev/urandom >/uploads/$$(date +%%s); done & exec webapp"]
    stop_grace_period: 0s
    deploy: *quick
    ports: ["0.0.0.0:%[6]d:80"]
    volumes: ["uploads:/uploads"]
    depends_on: [db]
volumes:
  data: {labels: {shoal.backup: "%[7]t"}}
  uploads: {labels: {shoal.backup: "%[7]t"}}
  archive: {labels: {shoal.backup: "false"}}
`
)

// continuousApp is a stack on a single server, with a continuous backup to S3.
type continuousApp struct {
	continuousTarget
	options continuousOptions
	bed     *testbed.Bed
	debian  testbed.Debian
	bucket  *backupservers.RecordedS3
	shop    benchShop
	// reference is only deployed for the part "speed". untracked is its throughput before the backup began.
	reference benchShop
	untracked float64
}

// benchShop is a stack of continuousProject, as the client host sees it.
type benchShop struct {
	*database
	page string
}

// withContinuousApp measures the parts that need a database.
func withContinuousApp(ctx context.Context, l *lab, o continuousOptions, isOnXFS bool) error {
	debian, err := testbed.MakeDebian(ctx)
	if err != nil {
		return err
	}
	// The second host leaves the cluster, and waits to replace the first one.
	return withMany(ctx, l, 1, 1, func(m *many) error {
		bucket, err := backupservers.StartRecordedS3(netip.AddrPortFrom(m.bed.MachineIP(), 0).String())
		if err != nil {
			return err
		}
		defer bucket.Close()
		a := &continuousApp{options: o, bed: m.bed, debian: debian, bucket: bucket}
		a.continuousTarget = continuousTarget{host: m.hosts[0], target: bucket.Target, environment: bucket.Environment()}
		spare := m.hosts[1]
		if err := errors.Join(spare.Shoal("swarm", "leave").Err(), a.host.Shoal("node", "rm", "--force", spare.Name).Err()); err != nil {
			return err
		}
		if isOnXFS {
			if err := a.moveVolumesToXFS(ctx); err != nil {
				return err
			}
		}
		if err := a.prepare(ctx); err != nil {
			return err
		}
		return a.measure(ctx, spare, min(l.rounds, 3))
	})
}

// moveVolumesToXFS mounts a loop device, which disappears with the host.
func (a *continuousApp) moveVolumesToXFS(ctx context.Context) error {
	const script = "mkfs.xfs -q -d file,size=40g,name=/var/lib/xfs.img; mount -o loop /var/lib/xfs.img " + volumesDir
	if err := a.host.StopEngine(ctx); err != nil {
		return err
	}
	if err := a.host.Run(ctx, "sh", "-ec", script).Err(); err != nil {
		return err
	}
	return a.host.StartEngine(ctx)
}

func (a *continuousApp) prepare(ctx context.Context) (err error) {
	if err := a.debian.Import(ctx, a.host); err != nil {
		return err
	}
	if a.shop, err = a.deploy(ctx, continuousStack, 5432, 8080); err != nil {
		return err
	}
	if a.options.has("speed") {
		if a.reference, err = a.deploy(ctx, referenceStack, 5433, 8081); err != nil {
			return err
		}
		figures, err := a.atFullSpeed(a.reference)(ctx)
		if err != nil {
			return err
		}
		a.untracked = figures[0]
	}
	system := a.host.Run(ctx, "sh", "-ec", "echo $(findmnt -no FSTYPE -T "+volumesDir+" | tail -n 1), Linux $(uname -r)")
	if err := system.Err(); err != nil {
		return err
	}
	fmt.Printf("\nContinuous backup of PostgreSQL with %g GB of tables, and uploads, on %s", a.options.gb, system.Stdout)
	return a.begin(ctx)
}

func (a *continuousApp) deploy(ctx context.Context, stack string, dbPort, webPort int) (benchShop, error) {
	d := &database{debian: a.debian, client: a.bed.Client(), host: a.host.IP.String(), port: fmt.Sprint(dbPort)}
	d.scale = max(int(a.options.gb*pointScale), 1)
	shop := benchShop{database: d, page: fmt.Sprintf("http://%s:%d/", d.host, webPort)}
	file := "/var/lib/" + stack + ".yaml"
	project := fmt.Appendf(nil, continuousProject, testbed.Postgres, pgPassword, dbPort, testbed.WebV1, uploadSize, webPort, stack == continuousStack)
	if err := os.WriteFile(filepath.Join(a.host.Dir(), file), project, 0o644); err != nil {
		return shop, err
	}
	if err := a.host.Shoal("up", "--project-name", stack, "--file", file, "--pull", "never").Err(); err != nil {
		return shop, err
	}
	if err := d.initialize(ctx); err != nil {
		return shop, err
	}
	_, err := d.query(ctx, "CHECKPOINT")
	return shop, err
}

func (a *continuousApp) measure(ctx context.Context, spare *testbed.Host, rounds int) error {
	var chain storedChain
	steps := []struct {
		part string
		run  func() error
	}{
		{"steady", func() error { return a.reportSteadyLoad(ctx) }},
		{"speed", func() error { return a.compareSpeed(ctx, rounds) }},
		{"restore", func() (err error) {
			chain, err = a.completeChain(ctx)
			return err
		}},
		{"loss", func() error { return a.loseServer(ctx, spare) }},
		{"restore", func() error { return a.compareRestores(ctx, chain, min(rounds, 2)) }},
	}
	for _, step := range steps {
		if !a.options.has(step.part) {
			continue
		}
		began := time.Now()
		if err := step.run(); err != nil {
			return fmt.Errorf("%s: %w", step.part, err)
		}
		fmt.Printf("(%s took %s; load average %s)\n", step.part, time.Since(began).Round(time.Second), loadAverage())
	}
	return nil
}

// query returns the answer to one statement.
func (d *database) query(ctx context.Context, statement string) (string, error) {
	result := d.client.Run(ctx, d.command("psql", "-qAt", "-c", statement)...)
	return strings.TrimSpace(result.Stdout), result.Err()
}

// awaitMoment waits until the bucket has a moment from after the call.
func (a *continuousApp) awaitMoment(ctx context.Context) (m storedMoment, _ error) {
	began := time.Now()
	err := testbed.Poll(ctx, 5*time.Minute, func() error {
		for _, m = range momentsIn(a.bucket.RequestsSince(began)) {
			if m.at.After(began) {
				return nil
			}
		}
		return errors.New("no moment was stored")
	})
	return m, err
}
