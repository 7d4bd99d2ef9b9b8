package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/client"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/internal/test/testbed"
)

const continuousParts = "steady,speed,loss,restore,xfs,large,files"

// continuousOptions has the flags of the experiment with continuous backups.
type continuousOptions struct {
	parts string
	load  time.Duration
	gb    float64
	files int
}

func (o *continuousOptions) declareFlags() {
	flag.StringVar(&o.parts, "continuous-parts", continuousParts, "what to measure of continuous backups")
	flag.DurationVar(&o.load, "continuous-load", 20*time.Minute, "length of the steady load for continuous backups; XFS gets a tenth")
	flag.Float64Var(&o.gb, "continuous-gb", 1, "size of the database for continuous backups")
	flag.IntVar(&o.files, "continuous-files", 1_000_000, "number of files for the memory of continuous backups")
}

func (o continuousOptions) has(part string) bool {
	return slices.Contains(strings.Split(o.parts, ","), part)
}

func (o continuousOptions) validate() error {
	for part := range strings.SplitSeq(o.parts, ",") {
		if !slices.Contains(strings.Split(continuousParts, ","), part) {
			return fmt.Errorf("-continuous-parts: %q is not one of %s", part, continuousParts)
		}
	}
	if o.load < api.MomentEvery || o.load%api.MomentEvery != 0 {
		return fmt.Errorf("-continuous-load: %s is not a multiple of %s", o.load, api.MomentEvery)
	}
	if o.files < filesPerDirectory {
		return fmt.Errorf("-continuous-files: %d is less than %d", o.files, filesPerDirectory)
	}
	return nil
}

// continuous measures continuous backups. The first four parts share one database, and each continues its chain of changes.
func continuous(ctx context.Context, l *lab) error {
	o := l.continuous
	if err := o.validate(); err != nil {
		return err
	}
	// A part that fails does not waste the time that was set aside for the others.
	var failed error
	if slices.ContainsFunc([]string{"steady", "speed", "loss", "restore"}, o.has) {
		failed = withContinuousApp(ctx, l, o, false)
	}
	if o.has("xfs") {
		onXFS := o
		onXFS.parts = "steady,speed"
		onXFS.load = max(o.load/10, api.MomentEvery).Truncate(api.MomentEvery)
		failed = errors.Join(failed, withContinuousApp(ctx, l, onXFS, true))
	}
	if o.has("large") {
		failed = errors.Join(failed, continuousMemory(ctx, l, largeFileData(l.volumeGB)))
	}
	if o.has("files") {
		failed = errors.Join(failed, continuousMemory(ctx, l, manyFilesData(o.files)))
	}
	return failed
}

const continuousPassphrase = "only-for-this-bench"

// continuousTarget is the target of a server's continuous backup.
type continuousTarget struct {
	host        *testbed.Host
	target      api.BackupTarget
	environment []string
}

// backup runs a command of "shoal backup" with the target.
func (c *continuousTarget) backup(ctx context.Context, verb string, flags ...string) error {
	command := []string{"SHOAL_BACKUP_PASSPHRASE=" + continuousPassphrase, c.host.ShoalBinary(), "backup", verb, c.target.URL}
	return c.host.Run(ctx, slices.Concat([]string{"env"}, c.environment, command, flags)...).Err()
}

// begin saves the first backup, and waits until the moments have all data.
func (c *continuousTarget) begin(ctx context.Context) error {
	if err := c.backup(ctx, "save", "--all", "--every", "1d", "--continuous"); err != nil {
		return err
	}
	cluster := client.NewUnix(c.host.Socket())
	return testbed.Poll(ctx, copyTime, func() error {
		targets, err := cluster.FullBackupTargets(ctx)
		if err != nil {
			return err
		}
		if s := targets[0].Continuous; s == nil || s.Timeline.Until.IsZero() || len(s.Timeline.OpenGaps()) > 0 {
			return errors.Join(fmt.Errorf("the continuous backup is behind: %+v", s), pause(ctx, time.Second/2))
		}
		return nil
	})
}

// list returns the backups and the newest moments at the target. It costs the daemon 128 MiB for the key.
func (c *continuousTarget) list(ctx context.Context) ([]api.FullBackup, error) {
	access := api.FullBackupAccess{Target: c.target, Passphrase: secret.New(continuousPassphrase)}
	return client.NewUnix(c.host.Socket()).FullBackups(ctx, access)
}

// reportGaps prints the gaps since a time. Without a moment since then, the measurement has shown nothing.
func (c *continuousTarget) reportGaps(ctx context.Context, since time.Time) error {
	all, err := c.list(ctx)
	i := slices.IndexFunc(all, func(b api.FullBackup) bool { return b.Timeline != nil && b.At.After(since) })
	if i < 0 {
		return errors.Join(err, errors.New("no moment was stored during the measurement"))
	}
	gaps := slices.DeleteFunc(all[i].Timeline.Gaps, func(g api.TimelineGap) bool { return !g.To.IsZero() && g.To.Before(since) })
	fmt.Printf("Gaps in the timeline: %d\n", len(gaps))
	for _, g := range gaps {
		length := "open"
		if !g.To.IsZero() {
			length = digits(g.To.Sub(g.From).Seconds()) + " s"
		}
		fmt.Printf("  after %s s: %s %s\n", digits(g.From.Sub(since).Seconds()), length, g.Why)
	}
	return nil
}

// reportLimit prints a result beside the most that it may be.
func reportLimit(what string, value, limit float64) {
	fmt.Printf("%s: %s; the target of at most %g is %s\n", what, digits(value), limit, verdictOf(value <= limit))
}

func verdictOf(isMet bool) string {
	if isMet {
		return "met"
	}
	return "MISSED"
}
