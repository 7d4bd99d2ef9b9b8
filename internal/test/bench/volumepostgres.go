package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/docker/docker/api/types/container"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// postgres measures how long a volume move and a volume replication interrupt the transactions of a
// PostgreSQL server.
func (m *many) postgres(ctx context.Context, l *lab) error {
	v, moved, plain, err := m.databases(ctx)
	if err != nil {
		return err
	}
	engine, err := m.hosts[0].Engine()
	if err != nil {
		return err
	}
	defer engine.Close()
	stops := func(d *database, event func(context.Context) error) func(context.Context) ([]float64, error) {
		return func(ctx context.Context) ([]float64, error) {
			gap, err := d.underLoad(ctx, event)
			return []float64{milliseconds(gap)}, err
		}
	}
	moves := []*subject{
		{name: "the engine stops and starts it", measure: stops(plain, func(ctx context.Context) error {
			return errors.Join(engine.ContainerStop(ctx, "plain", container.StopOptions{}), engine.ContainerStart(ctx, "plain", container.StartOptions{}))
		})},
		{name: "shoal moves it", measure: stops(moved, func(ctx context.Context) error {
			s, err := v.status(ctx)
			if err != nil {
				return err
			}
			return v.move(ctx, v.other(s))
		})},
	}
	copies := []*subject{
		{name: "undisturbed for 2 s", measure: stops(moved, func(ctx context.Context) error { return pause(ctx, 2*time.Second) })},
		{name: "shoal refreshes its copy", measure: stops(moved, func(ctx context.Context) error {
			_, err := v.nextCopy(ctx)
			return err
		})},
	}
	rounds := min(l.rounds, 3)
	if err := countTurns(ctx, rounds, moves); err != nil {
		return err
	}
	if err := v.firstCopy(ctx); err != nil {
		return err
	}
	if err := countTurns(ctx, rounds, copies); err != nil {
		return err
	}
	commits, err := moved.verify(ctx)
	if err != nil {
		return err
	}
	s, err := v.await(ctx, func(s api.VolumeStatus) bool { return s.Bytes != nil })
	if err != nil {
		return err
	}
	title := fmt.Sprintf("Longest time without a commit: PostgreSQL with %d MB, pgbench with %d clients (%d rounds)", *s.Bytes/1e6, pgClients, rounds)
	printTable(os.Stdout, title, []string{"ms"}, moves)
	printTable(os.Stdout, "The same, with a copy", []string{"ms"}, copies)
	fmt.Printf("After %d moves, the database has all %d transactions that it had confirmed.\n", rounds, commits)
	return nil
}

const pgData = "/var/lib/postgresql/data"

// postgresArgs returns the flags, image and command of a PostgreSQL server with its data in pgData.
func postgresArgs() []string {
	// SIGINT is the stop signal of the public PostgreSQL image. With this signal the server does not wait for
	// its clients to disconnect.
	return []string{
		"--stop-signal", "SIGINT", "--env", "PGDATA=" + pgData + "/files", "--env", "POSTGRES_PASSWORD_FILE=/tmp/given", "--entrypoint", "sh", testbed.Postgres,
		"-c", "echo " + pgPassword + " >/tmp/given; rm -f /tmp/password; exec postgres-entrypoint postgres -c jit=off",
	}
}

// databases starts two identical PostgreSQL servers: one as a service with a volume, and one as a plain container.
func (m *many) databases(ctx context.Context) (v volume, service, plain *database, err error) {
	debian, err := testbed.MakeDebian(ctx)
	if err != nil {
		return v, nil, nil, err
	}
	h := m.hosts[0]
	if err := errors.Join(debian.Import(ctx, h), debian.Import(ctx, m.hosts[1])); err != nil {
		return v, nil, nil, err
	}
	server := postgresArgs()
	if v, err = m.newVolume(ctx, "db", pgData, slices.Concat([]string{"--publish", "5432:5432"}, server)...); err != nil {
		return v, nil, nil, err
	}
	runArgs := slices.Concat([]string{"run", "--detach", "--name", "plain", "--publish", "5433:5432", "--volume", "plain:" + pgData}, server)
	if err := h.EngineDocker(runArgs...).Err(); err != nil {
		return v, nil, nil, err
	}
	service = &database{debian: debian, client: m.bed.Client(), host: h.IP.String(), port: "5432"}
	plain = &database{debian: debian, client: m.bed.Client(), host: h.IP.String(), port: "5433"}
	return v, service, plain, errors.Join(service.initialize(ctx), plain.initialize(ctx))
}
