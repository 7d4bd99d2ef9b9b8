package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

const (
	maxRestoreRatio = 5
	// maxFillTime limits the load that completes a chain.
	maxFillTime = 10 * time.Minute
)

// completeChain writes at full speed until the database's first chain gets a new base, so that the bucket has a moment that is
// as expensive to restore as the worst one of a day. It then saves a full backup of the same size, and returns the longest chain.
func (a *continuousApp) completeChain(ctx context.Context) (storedChain, error) {
	chains := func() []storedChain { return chainsIn(a.bucket.RequestsSince(time.Time{}), continuousStack+"_data") }
	for began := time.Now(); len(chains()) < 2; {
		if time.Since(began) > maxFillTime {
			return storedChain{}, fmt.Errorf("the database has got no new base within %s: %+v", maxFillTime, chains())
		}
		if _, err := a.shop.throughput(ctx, api.MomentEvery); err != nil {
			return storedChain{}, err
		}
		// This writes the changed pages, and keeps the WAL from growing, which would raise the chain's limit.
		if _, err := a.shop.query(ctx, "CHECKPOINT"); err != nil {
			return storedChain{}, err
		}
	}
	ended := slices.DeleteFunc(chains(), func(c storedChain) bool { return !c.hasEnded })
	longest := slices.MaxFunc(ended, func(a, b storedChain) int { return cmp.Compare(a.changes, b.changes) })
	fmt.Printf("\nThe longest chain has %d moments with %s MB of stored changes; the base after it adds %s MB\n",
		longest.moments, digits(float64(longest.changes)/1e6), digits(float64(longest.nextBase)/1e6))
	return longest, a.backup(ctx, "save", "--all")
}

// loseServer destroys the server under the steady load just before its next round, and restores the cluster on another one.
func (a *continuousApp) loseServer(ctx context.Context, spare *testbed.Host) error {
	if err := a.debian.Import(ctx, spare); err != nil {
		return err
	}
	lostAt, err := a.crashUnderLoad(ctx)
	if err != nil {
		return err
	}
	a.host, a.shop.host = spare, spare.IP.String()
	began := time.Now()
	if err := a.backup(ctx, "restore"); err != nil {
		return err
	}
	var newest string
	err = testbed.Poll(ctx, copyTime, func() (err error) {
		newest, err = a.shop.query(ctx, "SELECT extract(epoch FROM max(mtime)) FROM pgbench_history")
		return errors.Join(err, pause(ctx, time.Second/4))
	})
	if err != nil {
		return err
	}
	fmt.Printf("\nThe only server is destroyed; the database answers on a new one after %s s\n", digits(time.Since(began).Seconds()))
	seconds, err := strconv.ParseFloat(newest, 64)
	if err != nil {
		return fmt.Errorf("read the time of the newest transaction: %w", err)
	}
	reportTarget("the writes lost", float64(lostAt.UnixMilli())-seconds*1000, api.MomentAccuracy)
	_, err = a.shop.verify(ctx)
	return err
}

func (a *continuousApp) crashUnderLoad(ctx context.Context) (lostAt time.Time, _ error) {
	load, stop := context.WithCancel(ctx)
	ended := make(chan struct{}, 1)
	go func() {
		_, _ = a.shop.throughput(load, time.Hour, "--rate=100") // The load fails with its server.
		ended <- struct{}{}
	}()
	defer func() {
		stop()
		<-ended
	}()
	var last storedMoment
	for range 2 { // The first moment may have the changes of an earlier load.
		var err error
		if last, err = a.awaitMoment(ctx); err != nil {
			return lostAt, err
		}
	}
	if err := pause(ctx, time.Until(last.at.Add(api.MomentEvery-time.Second/4))); err != nil {
		return lostAt, err
	}
	if len(ended) > 0 {
		return lostAt, errors.New("pgbench has exited before the server was destroyed")
	}
	lostAt = time.Now()
	return lostAt, errors.Join(a.host.LinkDown(), a.host.Crash(ctx))
}

// compareRestores restores the last moment of a chain, and the newest full backup. It stops the continuous backup before,
// because that would save each copy.
func (a *continuousApp) compareRestores(ctx context.Context, chain storedChain, rounds int) error {
	if err := a.backup(ctx, "save", "--all", "--every", "0"); err != nil {
		return err
	}
	if err := a.host.Shoal("stack", "rm", "--detach=false", continuousStack).Err(); err != nil {
		return err
	}
	all, err := a.list(ctx)
	all = slices.DeleteFunc(all, func(b api.FullBackup) bool { return b.Timeline != nil })
	if len(all) == 0 {
		return errors.Join(err, errors.New("the bucket has no full backup"))
	}
	full := all[len(all)-1]
	subjects := []*subject{
		{name: "a full backup", measure: a.timeRestore(full.ID)},
		{name: "the last moment of the chain", measure: a.timeRestore(chain.last.id)},
	}
	if err := countTurns(ctx, rounds, subjects); err != nil {
		return err
	}
	title := fmt.Sprintf("Restoring a stack whose backup has %d MB (%d rounds)", full.Bytes/1e6, rounds)
	printTable(os.Stdout, title, []string{"ms for the command", "ms until PostgreSQL answers"}, subjects)
	reportLimit("The worst moment against a full backup", ratio(subjects[1].column(0), subjects[0].column(0)), maxRestoreRatio)
	return nil
}

// timeRestore measures restoring a backup or a moment as a copy, and then removes the copy.
func (a *continuousApp) timeRestore(id string) measurement {
	return func(ctx context.Context) ([]float64, error) {
		name := fmt.Sprint("copy", time.Now().Unix())
		if err := a.host.Run(ctx, "sync").Err(); err != nil {
			return nil, err
		}
		began := time.Now()
		if err := a.backup(ctx, "restore", "--stack", continuousStack, "--at", id, "--as", name); err != nil {
			return nil, err
		}
		took := since(began)
		err := testbed.Poll(ctx, copyTime, func() error {
			return a.host.Shoal("exec", name+"_db", "sh", "-c", "timeout 60 sh -c 'until pg_isready -q; do sleep 0.1; done'").Err()
		})
		figures := []float64{took, since(began)}
		if err = errors.Join(err, a.host.Shoal("stack", "rm", "--detach=false", name).Err()); err != nil {
			return nil, err
		}
		return figures, testbed.Poll(ctx, convergence, func() error { return a.host.Shoal("volume", "rm", "--purge", name+"_data").Err() })
	}
}
