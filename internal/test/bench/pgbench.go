package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

const (
	pgPassword = "bench"
	pgScale    = 20 // 300 MB of tables
	pgClients  = 4
	pgDir      = "/var/lib/pgbench" // directory on the client host
)

// pgScript is pgbench's default transaction, extended with a sequence number so that lost transactions can be
// detected.
const pgScript = `\set n :n + 1
\set aid random(1, 100000 * :scale)
\set bid random(1, :scale)
\set tid random(1, 10 * :scale)
\set delta random(-5000, 5000)
BEGIN;
UPDATE pgbench_accounts SET abalance = abalance + :delta WHERE aid = :aid;
SELECT abalance FROM pgbench_accounts WHERE aid = :aid;
UPDATE pgbench_tellers SET tbalance = tbalance + :delta WHERE tid = :tid;
UPDATE pgbench_branches SET bbalance = bbalance + :delta WHERE bid = :bid;
INSERT INTO pgbench_history VALUES (:tid, :bid, :aid, :delta, CURRENT_TIMESTAMP, concat(:run, ' ', :client_id, ' ', :n));
END;
`

// database is a PostgreSQL server as seen from the client host.
type database struct {
	debian     testbed.Debian
	client     *testbed.Host
	host, port string
	scale      int            // pgbench's scale factor; pgScale by default
	loadArgs   []string       // further arguments of pgbench
	runs       int            // number of pgbench runs so far
	committed  map[[2]int]int // number of successful commits, keyed by pgbench run and client
}

func (d *database) command(program string, args ...string) []string {
	argv := append([]string{program, "-h", d.host, "-p", d.port, "-U", "postgres"}, args...)
	return append([]string{"env", "PGPASSWORD=" + pgPassword, "PGDATABASE=postgres", "PGCONNECT_TIMEOUT=2", "LC_ALL=C"}, d.debian.CommandWith(pgDir, argv...)...)
}

// initialize waits for the server, and creates the tables.
func (d *database) initialize(ctx context.Context) error {
	d.committed = map[[2]int]int{}
	dir := filepath.Join(d.client.Dir(), pgDir)
	err := errors.Join(os.MkdirAll(dir, 0o755), os.WriteFile(dir+"/script", []byte(pgScript), 0o644),
		testbed.Poll(ctx, convergence, func() error { return d.client.Run(ctx, d.command("psql", "-c", "")...).Err() }))
	if err != nil {
		return err
	}
	return d.client.Run(ctx, d.command("pgbench", "--initialize", "--quiet", fmt.Sprint("--scale=", cmp.Or(d.scale, pgScale)))...).Err()
}

// underLoad runs pgbench before, during and after an event, and returns the longest time in which no
// transaction was committed.
func (d *database) underLoad(ctx context.Context, event func(context.Context) error) (time.Duration, error) {
	return d.underLoadAfter(ctx, loadMargin, event)
}

// loadMargin is how long the load runs before and after an event.
const loadMargin = 2 * time.Second

// underLoadAfter is like underLoad, but the load runs for a given time before the event.
func (d *database) underLoadAfter(ctx context.Context, lead time.Duration, event func(context.Context) error) (time.Duration, error) {
	load, stop := context.WithTimeout(ctx, copyTime)
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- d.load(load) }()
	err := pause(ctx, lead)
	begin := time.Now()
	if err == nil {
		err = event(ctx)
	}
	if err == nil { // The server may not accept connections yet even though its container is running.
		err = testbed.Poll(ctx, convergence, func() error { return d.client.Run(ctx, d.command("pg_isready")...).Err() })
	}
	end := time.Now()
	err = errors.Join(err, pause(ctx, loadMargin))
	stop()
	if err = errors.Join(err, <-ended); err != nil {
		return 0, err
	}
	commits, err := d.readLogs()
	if err != nil {
		return 0, err
	}
	return longestGap(commits, begin, end)
}

// load runs pgbench until ctx is canceled. pgbench exits when it loses the connection to the server, so it is
// restarted as soon as the port accepts connections again.
func (d *database) load(ctx context.Context) error {
	for pause(ctx, 20*time.Millisecond) == nil {
		// Use a short timeout, because the kernel would retransmit the SYN only after a second.
		attempt, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
		conn, err := d.client.Dial(attempt, "tcp", d.host+":"+d.port)
		cancel()
		if err != nil {
			continue
		}
		_ = conn.Close()
		d.runs++
		argv := d.command("pgbench", "--no-vacuum", "--file", pgDir+"/script", "--time=3600",
			fmt.Sprint("--client=", pgClients), fmt.Sprint("--scale=", cmp.Or(d.scale, pgScale)), "--define=n=0", fmt.Sprint("--define=run=", d.runs),
			"--log", fmt.Sprintf("--log-prefix=%s/log.%d", pgDir, d.runs))
		cmd := d.client.Command(ctx, append(argv, d.loadArgs...)...)
		// SIGALRM makes pgbench act as if its run time were over, so it finishes writing its log.
		cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGALRM) }
		if err := d.client.StartOn(cmd); err != nil && ctx.Err() == nil {
			return err
		}
		_ = cmd.Wait() // The results are read from pgbench's log, so its exit status does not matter.
	}
	return nil
}

// readLogs counts the commits in pgbench's log files, removes the files, and returns the times of the commits.
func (d *database) readLogs() (commits []time.Time, err error) {
	logs, err := filepath.Glob(filepath.Join(d.client.Dir(), pgDir, "log.*"))
	if err != nil {
		return nil, err
	}
	for _, log := range logs {
		var run, client, number, latency, script int
		var seconds, micros int64
		raw, err := os.ReadFile(log)
		_, nameErr := fmt.Sscanf(filepath.Base(log), "log.%d", &run)
		if err = errors.Join(err, nameErr, os.Remove(log)); err != nil {
			return nil, err
		}
		for line := range strings.Lines(string(raw)) {
			if _, err := fmt.Sscan(line, &client, &number, &latency, &script, &seconds, &micros); err != nil {
				return nil, fmt.Errorf("%s: %q: %w", log, line, err)
			}
			d.committed[[2]int{run, client}]++
			commits = append(commits, time.Unix(seconds, micros*1000))
		}
	}
	return commits, nil
}

// longestGap returns the longest interval between two consecutive commits that overlaps the period from begin to end.
func longestGap(commits []time.Time, begin, end time.Time) (longest time.Duration, err error) {
	slices.SortFunc(commits, time.Time.Compare)
	if len(commits) == 0 || commits[0].After(begin) || commits[len(commits)-1].Before(end) {
		return 0, errors.New("pgbench did not commit both before and afterwards")
	}
	for i := 1; i < len(commits); i++ {
		if commits[i].After(begin) && commits[i-1].Before(end) {
			longest = max(longest, commits[i].Sub(commits[i-1]))
		}
	}
	return longest, nil
}

// verify returns the number of commits that succeeded according to the clients. It returns an error if any of
// these commits is missing from the database.
func (d *database) verify(ctx context.Context) (int, error) {
	const balanced = `SELECT (SELECT sum(abalance) FROM pgbench_accounts) = (SELECT sum(delta) FROM pgbench_history)`
	res := d.client.Run(ctx, d.command("psql", "-At", "-c", balanced, "-c", "SELECT filler FROM pgbench_history")...)
	if err := res.Err(); err != nil {
		return 0, err
	}
	history, ok := strings.CutPrefix(res.Stdout, "t\n")
	if !ok {
		return 0, errors.New("the accounts do not match their history")
	}
	return findAll(d.committed, history)
}

// findAll checks that each commit is in the history. Each line of the history contains a run, a client and a
// sequence number.
func findAll(committed map[[2]int]int, history string) (found int, err error) {
	has := map[string]bool{}
	for line := range strings.Lines(history) {
		has[strings.TrimSpace(line)] = true
	}
	for by, count := range committed {
		for n := 1; n <= count; n++ {
			if !has[fmt.Sprint(by[0], by[1], n)] {
				return 0, fmt.Errorf("transaction %d of client %d in run %d was committed, and is lost", n, by[1], by[0])
			}
		}
		found += count
	}
	return found, nil
}
