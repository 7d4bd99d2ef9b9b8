package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

const (
	haManagers = 3
	haScale    = 66 // 1 GB of tables and indexes
	haRate     = 100
	// haLoadTime is the shortest time under load before the host dies.
	haLoadTime = 15 * time.Second
	// haConnection makes a client notice within seconds that the server's host is dead.
	haConnection = "dbname=postgres tcp_user_timeout=3000 keepalives_idle=1 keepalives_interval=1"
)

// haDatabase is PostgreSQL on a highly available volume.
type haDatabase struct {
	volume
	db *database
}

// highAvailability measures the downtime and the lost commits when the home node of a volume with shoal.ha dies.
func highAvailability(ctx context.Context, l *lab) error {
	return withMany(ctx, l, haManagers, 0, func(m *many) error {
		d, err := m.newHADatabase(ctx)
		if err != nil {
			return err
		}
		subjects := []*subject{
			{name: "the home node is the leader", measure: func(ctx context.Context) ([]float64, error) { return d.loseHome(ctx, true) }},
			{name: "the home node is a follower", measure: func(ctx context.Context) ([]float64, error) { return d.loseHome(ctx, false) }},
		}
		rounds := min(l.rounds, 3)
		if err := countTurns(ctx, rounds, subjects); err != nil {
			return err
		}
		title := fmt.Sprintf("The host of PostgreSQL dies: %s, 1 GB, %d transactions/s (%d rounds)", api.HALabel, haRate, rounds)
		printTable(os.Stdout, title, []string{"s without a commit", "acknowledged rows lost"}, subjects)
		return nil
	})
}

func (m *many) newHADatabase(ctx context.Context) (d haDatabase, err error) {
	const data = "/var/lib/postgresql/data"
	debian, err := testbed.MakeDebian(ctx)
	if err != nil {
		return d, err
	}
	for _, h := range m.hosts {
		if err := debian.Import(ctx, h); err != nil {
			return d, err
		}
	}
	d.volume, err = m.newVolume(ctx, "db", data, "--publish", "5432:5432", "--stop-signal", "SIGINT",
		"--env", "PGDATA="+data+"/files", "--env", "POSTGRES_PASSWORD="+pgPassword, testbed.Postgres, "postgres", "-c", "jit=off")
	if err != nil {
		return d, err
	}
	d.db = &database{debian: debian, client: m.bed.Client(), host: m.hosts[0].IP.String(), port: "5432", scale: haScale}
	d.db.loadArgs = []string{fmt.Sprint("--rate=", haRate), haConnection}
	if err := d.db.initialize(ctx); err != nil {
		return d, err
	}
	// Without a checkpoint, the first failover would replay the creation of the tables.
	if err := d.db.client.Run(ctx, d.db.command("psql", "-c", "CHECKPOINT")...).Err(); err != nil {
		return d, err
	}
	mount := fmt.Sprintf("source=db,target=%s,volume-label=%s=true", data, api.HALabel)
	return d, m.hosts[0].Shoal("service", "update", "--quiet", "--no-resolve-image", "--mount-add", mount, "db").Err()
}

// loseHome kills the home node under load, and starts it again after the failover.
func (d haDatabase) loseHome(ctx context.Context, isLeader bool) ([]float64, error) {
	home, err := d.placeHome(ctx, isLeader)
	if err != nil {
		return nil, err
	}
	d.db.host = d.others(haManagers, home)[0].IP.String()
	clear(d.db.committed)
	gap, err := d.db.underLoadAfter(ctx, haLoadTime+rand.N(5*time.Second), func(ctx context.Context) error {
		// The link goes down first, because the host's kernel would still respond.
		return errors.Join(home.LinkDown(), home.Crash(ctx))
	})
	if err != nil {
		return nil, err
	}
	lost, err := d.countLost(ctx)
	if err != nil {
		return nil, err
	}
	return []float64{gap.Seconds(), float64(lost)}, errors.Join(home.LinkUp(), home.Boot(ctx), d.whole(ctx, haManagers))
}

// placeHome moves the volume to the leader or to a follower if necessary, and returns its home node.
func (d haDatabase) placeHome(ctx context.Context, isLeader bool) (*testbed.Host, error) {
	s, err := d.awaitReplica(ctx)
	if err != nil {
		return nil, err
	}
	_, leader, err := d.look(ctx)
	if err != nil {
		return nil, err
	}
	if (s.Node == leader.Name) == isLeader {
		return d.bed.Lookup(s.Node)
	}
	to := s.Copies[0].Node
	if isLeader {
		to = leader.Name
	}
	if err := leader.Shoal("volume", "move", d.name, to).Err(); err != nil {
		return nil, err
	}
	if _, err := d.awaitReplica(ctx); err != nil {
		return nil, err
	}
	return d.bed.Lookup(to)
}

// awaitReplica waits until the volume has one replica, which has caught up.
func (v volume) awaitReplica(ctx context.Context) (s api.VolumeStatus, err error) {
	began := time.Now()
	err = testbed.Poll(ctx, copyTime, func() (err error) {
		s, err = v.status(ctx)
		if err == nil && (len(s.Copies) != 1 || s.Copies[0].At.Before(began)) {
			err = fmt.Errorf("the volume replicas are %+v", s.Copies)
		}
		return err
	})
	return s, err
}

// countLost returns the number of acknowledged commits that the database does not have.
func (d haDatabase) countLost(ctx context.Context) (lost int, err error) {
	history := d.db.client.Run(ctx, d.db.command("psql", "-At", "-c", "SELECT trim(filler) FROM pgbench_history")...)
	if err := history.Err(); err != nil {
		return 0, err
	}
	rows := slices.Sorted(strings.Lines(history.Stdout))
	for by, count := range d.db.committed {
		for n := 1; n <= count; n++ {
			if _, found := slices.BinarySearch(rows, fmt.Sprintln(by[0], by[1], n)); !found {
				lost++
			}
		}
	}
	return lost, nil
}
