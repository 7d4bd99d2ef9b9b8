package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

const (
	filesPerDirectory = 500
	uploadTime        = 20 * time.Second
	// uploadScript adds about ten files a second until it is stopped. Each file goes to the next directory.
	uploadScript = `n=0; while :; do n=$((n+1)); printf %%4000s $n >/data/$((n %% %[1]d))/upload-%[1]d-$n; sleep 0.1; done`
	// rowScript writes unique rows until its container stops.
	rowScript = `trap 'exit 0' TERM; while :; do [ -e /data/rows ] && cat /proc/sys/kernel/random/uuid >>/data/rows; sleep 0.1; done`
)

// replicatedFiles measures what the number of files costs a highly available volume, and what a clean shutdown of its home
// node loses. The application fills the volume with empty files while it is replicated.
func replicatedFiles(ctx context.Context, l *lab) error {
	var counts []int
	for text := range strings.SplitSeq(l.replicationFiles, ",") {
		count, err := strconv.Atoi(text)
		if err != nil || count < filesPerDirectory {
			return fmt.Errorf("-replication-files: %q is not a number of at least %d", text, filesPerDirectory)
		}
		counts = append(counts, count)
	}
	slices.Sort(counts)
	return withMany(ctx, l, haManagers, 0, func(m *many) error {
		if err := m.bed.ImportWeb(ctx, "."); err != nil {
			return err
		}
		r := &replicated{volume: volume{m, "uploads"}}
		mount := fmt.Sprintf("source=%s,target=/data,volume-label=%s=true", r.name, api.HALabel)
		created := m.hosts[0].Shoal("service", "create", "--quiet", "--no-resolve-image", "--no-healthcheck", "--name", r.name,
			"--mount", mount, "--entrypoint", "sh", testbed.WebV1, "-c", rowScript)
		if err := created.Err(); err != nil {
			return err
		}
		fmt.Printf("\nContinuous replication of many files, with ten new files a second\n")
		before := 0
		for _, count := range counts {
			if err := r.reportFiles(ctx, before/filesPerDirectory, count/filesPerDirectory); err != nil {
				return err
			}
			before = count
		}
		return r.reportShutdown(ctx)
	}, "--log-level", "debug")
}

// inTask runs a shell script in the volume's task.
func (r *replicated) inTask(ctx context.Context, script string) error {
	h := r.hosts[0]
	return h.Run(ctx, h.ShoalBinary(), "exec", r.name, "--", "sh", "-ec", script).Err()
}

// reportFiles fills the volume up to a number of directories, and measures it.
func (r *replicated) reportFiles(ctx context.Context, before, directories int) error {
	begin := time.Now()
	const fill = `names=$(seq %d); for d in $(seq %d %d); do mkdir /data/$d; cd /data/$d; touch $names; done`
	if err := r.inTask(ctx, fmt.Sprintf(fill, filesPerDirectory, before, directories-1)); err != nil {
		return err
	}
	if err := r.awaitIdle(ctx); err != nil {
		return err
	}
	_, peaks, err := r.daemons()
	if err != nil {
		return err
	}
	count := directories * filesPerDirectory
	fmt.Printf("%d files are written and replicated after %s s, with up to %s MB for a daemon\n",
		count, digits(time.Since(begin).Seconds()), digits(slices.Max(peaks)))
	seen, err := r.observe(ctx, func() error {
		return r.inTask(ctx, fmt.Sprintf("(%s) & sleep %.0f; kill $!", fmt.Sprintf(uploadScript, directories), uploadTime.Seconds()))
	})
	if err != nil {
		return err
	}
	fmt.Printf("With %d files: %s\n", count, seen)
	reportTarget("the longest lag", milliseconds(seen.lag), maxSmallLag)
	reportTarget("the longest pause", milliseconds(seen.longestPause), maxReplicationPause)
	fmt.Printf("The largest daemon: up to %s MB; the target is 400 MB\n", digits(seen.memory))
	return nil
}

// reportShutdown stops the home node in systemd's order while the task writes, and compares the volumes after the failover.
func (r *replicated) reportShutdown(ctx context.Context) error {
	s, err := r.status(ctx)
	if err != nil {
		return err
	}
	home, homeErr := r.bed.Lookup(s.Node)
	next, nextErr := r.bed.Lookup(s.Copies[0].Node)
	if err := errors.Join(homeErr, nextErr, r.inTask(ctx, "touch /data/rows; sleep 5")); err != nil {
		return err
	}
	if err := home.StopEngine(ctx); err != nil {
		return err
	}
	begin := time.Now()
	if err := errors.Join(home.StopShoal(ctx), home.LinkDown()); err != nil {
		return err
	}
	took := time.Since(begin)
	rows := func(h *testbed.Host) ([]string, error) {
		text, err := os.ReadFile(filepath.Join(r.dir(h), "rows"))
		return strings.Fields(string(text)), err
	}
	written, err := rows(home)
	if err != nil {
		return err
	}
	var kept []string
	err = testbed.Poll(ctx, 2*time.Minute, func() (err error) {
		kept, err = rows(next)
		return err
	})
	if err != nil {
		return err
	}
	lost := slices.DeleteFunc(slices.Clone(written), func(row string) bool { return slices.Contains(kept, row) })
	fmt.Printf("A clean shutdown of the home node loses %d of %d rows; its daemon stops in %s s, and the failover ends after %s s\n",
		len(lost), len(written), digits(took.Seconds()), digits(time.Since(begin).Seconds()))
	return nil
}
