package e2e

import (
	"bufio"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

// patroniWriter inserts numbered rows, up to 50 a second, and remembers which commits the database has acknowledged.
type patroniWriter struct {
	cluster *patroniCluster
	lastID  int

	mu           sync.Mutex
	acknowledged []string
	lastCommit   time.Time
	downtime     time.Duration
}

// patroniResult is what a patroniWriter has observed.
type patroniResult struct {
	acknowledged int
	lost         []string
	downtime     time.Duration // the longest time between two commits since the previous result
}

// startWriter writes until the test ends. After each error, the writer connects through the next node.
func (c *patroniCluster) startWriter() *patroniWriter {
	w := &patroniWriter{cluster: c}
	ctx := c.Context()
	var running sync.WaitGroup
	running.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			if err := w.writeThrough(ctx, c.nodes[i%len(c.nodes)]); err != nil && ctx.Err() == nil {
				c.Errorf("start psql: %v", err)
				return
			}
			time.Sleep(200 * time.Millisecond)
		}
	})
	c.Cleanup(running.Wait)
	w.awaitCommits()
	return w
}

// writeThrough writes on one connection until a commit fails or times out. It returns an error only if psql cannot start.
func (w *patroniWriter) writeThrough(ctx context.Context, node machine) error {
	const commitTimeout = 3 * time.Second
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	psql := w.cluster.client.Command(ctx, w.cluster.psql(node)...)
	statements, err := psql.StdinPipe()
	if err != nil {
		return err
	}
	results, err := psql.StdoutPipe()
	if err != nil {
		return err
	}
	if err := w.cluster.client.StartOn(psql); err != nil {
		return err
	}
	timeout := time.AfterFunc(commitTimeout, cancel)
	defer timeout.Stop()
	for answers := bufio.NewScanner(results); ctx.Err() == nil; time.Sleep(20 * time.Millisecond) {
		w.lastID++
		id := strconv.Itoa(w.lastID)
		// psql exits at the first error, so it prints the ID only after the commit.
		_, err := fmt.Fprintf(statements, "INSERT INTO written VALUES (%s);\n\\echo %[1]s\n", id)
		if err != nil || !answers.Scan() || answers.Text() != id {
			break
		}
		timeout.Reset(commitTimeout)
		w.record(id)
	}
	cancel()
	_ = psql.Wait() // It has failed or was killed.
	return nil
}

func (w *patroniWriter) record(id string) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.lastCommit.IsZero() {
		w.downtime = max(w.downtime, time.Since(w.lastCommit))
	}
	w.acknowledged, w.lastCommit = append(w.acknowledged, id), time.Now()
}

func (w *patroniWriter) commits() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.acknowledged)
}

// awaitCommits waits for another 100 commits.
func (w *patroniWriter) awaitCommits() {
	want := w.commits() + 100
	testbed.Eventually(w.cluster, patience, func() error {
		if got := w.commits(); got < want {
			return fmt.Errorf("the database has acknowledged %d rows, want %d", got, want)
		}
		return nil
	})
}

// verify compares the acknowledged rows with the table.
func (w *patroniWriter) verify() patroniResult {
	w.awaitCommits()
	w.mu.Lock()
	result := patroniResult{acknowledged: len(w.acknowledged), lost: slices.Clone(w.acknowledged), downtime: w.downtime}
	w.downtime = 0
	w.mu.Unlock()
	isStored := map[string]bool{}
	for id := range strings.FieldsSeq(testbed.Must(w.cluster, w.cluster.query("SELECT id FROM written"))) {
		isStored[id] = true
	}
	result.lost = slices.DeleteFunc(result.lost, func(id string) bool { return isStored[id] })
	return result
}
