package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

const (
	maxContinuousPause   = 250 * time.Millisecond
	maxUploadRatio       = 3
	maxRequestsPerMinute = 15
	minSpeedRatio        = 0.9

	// fullSpeedTime is a multiple of api.MomentEvery, so that each run has the same number of pauses.
	fullSpeedTime = 30 * time.Second
	probeInterval = 10 * time.Millisecond

	walArchive = volumesDir + "/" + continuousStack + "_archive/_data"
)

// probed runs a load, and returns the longest time between two answers of the application. The application is paused together
// with the database, so that is an upper bound of the longest pause.
func (s benchShop) probed(ctx context.Context, load func() error) (longest time.Duration, failed error) {
	transport := &http.Transport{DialContext: s.client.Dial}
	defer transport.CloseIdleConnections()
	browser := &http.Client{Transport: transport, Timeout: time.Minute}
	ended := make(chan error, 1)
	go func() { ended <- load() }()
	for last := time.Now(); len(ended) == 0 && failed == nil && pause(ctx, probeInterval) == nil; last = time.Now() {
		var response *http.Response
		if response, failed = browser.Get(s.page); failed == nil {
			_, err := io.Copy(io.Discard, response.Body)
			failed = errors.Join(err, response.Body.Close())
		}
		longest = max(longest, time.Since(last))
	}
	return longest, errors.Join(failed, <-ended)
}

// reportSteadyLoad measures the backup at 100 transactions a second.
func (a *continuousApp) reportSteadyLoad(ctx context.Context) error {
	if err := a.archiveWAL(ctx, "touch"); err != nil {
		return err
	}
	if _, err := a.awaitMoment(ctx); err != nil {
		return err
	}
	began := time.Now()
	var tps float64
	longestPause, err := a.shop.probed(ctx, func() (err error) {
		tps, err = a.shop.throughput(ctx, a.options.load, "--rate=100")
		return err
	})
	if err != nil {
		return err
	}
	duringLoad := a.bucket.RequestsSince(began)
	if _, err := a.awaitMoment(ctx); err != nil {
		return err
	}
	requests := a.bucket.RequestsSince(began)
	uploads := time.Since(began).Seconds() * uploadSize
	if err := a.archiveWAL(ctx, "rm"); err != nil {
		return err
	}

	sent := float64(bytesOf(requests))
	perDay := float64(24*time.Hour) / float64(a.options.load)
	fmt.Printf("\n%s at %s transactions a second, with an upload of %d kB each second\n", a.options.load, digits(tps), uploadSize/1000)
	reportTarget("the most that a lost server would have lost", milliseconds(longestExposure(momentsIn(a.bucket.RequestsSince(time.Time{})), began)),
		api.MomentAccuracy)
	reportTarget("the longest pause", milliseconds(longestPause), maxContinuousPause)
	reportLimit("Requests to S3 a minute", float64(len(duringLoad))/a.options.load.Minutes(), maxRequestsPerMinute)
	fmt.Printf("All requests, by kind: %v\n", countByKind(duringLoad))
	fmt.Printf("Sent %s MB, of which about %s MB are uploads; a day has %s GB, without further bases\n",
		digits(sent/1e6), digits(uploads/1e6), digits(sent*perDay/1e9))
	if err := a.reportGaps(ctx, began); err != nil {
		return err
	}
	wal, err := a.compressedWAL(ctx)
	if err != nil {
		return err
	}
	fmt.Printf("pgBackRest stores %s MB of WAL; with the uploads, shoal sends %s times that\n", digits(wal/1e6), digits(sent/wal))
	reportLimit("Bytes without the uploads, against pgBackRest", (sent-uploads)/wal, maxUploadRatio)
	return nil
}

// archiveWAL finishes the present WAL file, and then runs "touch" or "rm" on the file that turns the archive on.
func (a *continuousApp) archiveWAL(ctx context.Context, command string) error {
	last, err := a.shop.query(ctx, "SELECT pg_walfile_name(pg_switch_wal())")
	if err != nil {
		return err
	}
	err = testbed.Poll(ctx, convergence, func() error {
		archived, err := a.shop.query(ctx, "SELECT last_archived_wal FROM pg_stat_archiver")
		if err == nil && archived < last {
			return fmt.Errorf("the WAL is archived up to %q, not %s", archived, last)
		}
		return err
	})
	if err != nil {
		return err
	}
	return a.host.Run(ctx, command, walArchive+"/on").Err()
}

// compressedWAL has pgBackRest archive the WAL of the load with its default settings, and returns the size of the result.
// It runs after the load, so that it takes no processor time from the database.
func (a *continuousApp) compressedWAL(ctx context.Context) (bytes float64, _ error) {
	const repository = "/var/lib/pgbackrest-bench"
	const script = `export PGBACKREST_STANZA=bench PGBACKREST_LOG_LEVEL_FILE=off PGBACKREST_REPO1_PATH="$1" PGBACKREST_LOCK_PATH="$1/lock"
		export PGBACKREST_PG1_PATH="$2"
		pgbackrest stanza-create --no-online
		for wal in "$3"/0*; do pgbackrest archive-push "$wal"; done`
	tools, err := testbed.MakePgBackRest(ctx)
	if err != nil {
		return 0, err
	}
	const data = volumesDir + "/" + continuousStack + "_data/_data/files"
	if err := a.host.Run(ctx, tools.CommandWith(repository, "dash", "-ec", script, "dash", repository, data, walArchive)...).Err(); err != nil {
		return 0, err
	}
	err = eachFile(a.host.Dir()+repository+"/archive", func(f *os.File) error {
		info, err := f.Stat()
		if err == nil {
			bytes += float64(info.Size())
		}
		return err
	})
	return bytes, err
}

// atFullSpeed measures the transactions per second, and the longest pause. It leaves no writes behind for the next run.
func (a *continuousApp) atFullSpeed(shop benchShop) measurement {
	return func(ctx context.Context) ([]float64, error) {
		var tps float64
		longestPause, err := shop.probed(ctx, func() (err error) {
			tps, err = shop.throughput(ctx, min(fullSpeedTime, a.options.load))
			return err
		})
		if err == nil {
			_, err = shop.query(ctx, "CHECKPOINT")
		}
		if err == nil && shop == a.shop {
			_, err = a.awaitMoment(ctx)
		}
		return []float64{tps, milliseconds(longestPause)}, err
	}
}

// compareSpeed compares the database with its twin, which has no backup. Turning one database's backup off and on would
// save a full backup each time.
func (a *continuousApp) compareSpeed(ctx context.Context, rounds int) error {
	if _, err := a.shop.query(ctx, "CHECKPOINT"); err != nil {
		return err
	}
	if _, err := a.awaitMoment(ctx); err != nil {
		return err
	}
	began := time.Now()
	without := &subject{name: "without a backup", measure: a.atFullSpeed(a.reference)}
	with := &subject{name: "with a continuous backup", measure: a.atFullSpeed(a.shop)}
	subjects := []*subject{without, with}
	if err := countTurns(ctx, rounds, subjects); err != nil {
		return err
	}
	title := fmt.Sprintf("pgbench at full speed with %d clients (%d rounds)", pgClients, rounds)
	printTable(os.Stdout, title, []string{"transactions/s", "ms without an answer"}, subjects)
	speed := ratio(with.column(0), without.column(0))
	fmt.Printf("Throughput: %.2f; the target of at least %g is %s\n", speed, minSpeedRatio, verdictOf(speed >= minSpeedRatio))
	fmt.Printf("Before any changes were tracked on the file system, one run had %s transactions/s\n", digits(a.untracked))
	reportTarget("the longest pause", slices.Max(with.column(1)), maxContinuousPause)
	if err := a.reportGaps(ctx, began); err != nil {
		return err
	}
	return a.host.Shoal("stack", "rm", "--detach=false", referenceStack).Err()
}
