package swarm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/docker/go-units"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/cluster/lib/parse"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

func saveFlags() flags.Set {
	return command.BackupTargetFlags(
		flags.Bool("all", "a", "Also save the built images and all data, to a directory, an SSH host or S3"),
		flags.Span("every", "Repeat the backup at this interval, such as 1d; 0 makes no backup, and removes the schedule"),
		flags.Bool("continuous", "", "Also store the changes between the backups, every 10 s, to restore any moment; --continuous=false stops that"),
		flags.Span("keep-continuous", "Keep the moments of a continuous backup for this long (default 1d)"),
		flags.Uint("keep", "Keep this many of the last backups; without --all, TARGET is then a directory for timestamped files"),
		flags.Uint("keep-hourly", "Keep the last backup of this many hours"),
		flags.Uint("keep-daily", "Keep the last backup of this many days"),
		flags.Uint("keep-weekly", "Keep the last backup of this many weeks"),
		flags.Uint("keep-monthly", "Keep the last backup of this many months"),
		flags.Uint("keep-yearly", "Keep the last backup of this many years"),
		flags.Bool("confirm-prune", "", "If the target is full, also prune the backups that are kept because a volume shrank or the cluster was restored"),
		flags.Bool("verify", "", "Read all backups back, instead of a part"),
		flags.Var("read-back-limit", "", "size", `Maximum that each backup reads back, such as 500m, 0 or "unlimited" (the default)`, parseReadBackLimit),
		flags.Bool("take-over", "", "Take over the backups that another cluster has written to the target, and prune them, too"),
		limitFlag(),
		flags.Bool("detach", "d", "Exit immediately instead of waiting for the backup to finish"),
		command.ResultFormatFlag(),
	)
}

// parseReadBackLimit returns the value of api.FullBackupRequest.ReadBackLimit.
func parseReadBackLimit(text string) (*int64, error) {
	if text == "unlimited" {
		return new(int64(-1)), nil
	}
	bytes, err := parse.Size(text)
	if err != nil {
		return nil, errors.New(`must be a size such as 500m or 2g, 0, or "unlimited"`)
	}
	return &bytes, nil
}

func limitFlag() *flags.Flag {
	return flags.Var("limit", "", "string", "Maximum transfer rate of each node, such as 50MB/s", api.ParseBandwidth)
}

// refuseOtherFlags returns an error if a flag is set that applies only to full backups.
func refuseOtherFlags(in command.Input, all flags.Set, why string, allowed ...string) error {
	for _, f := range all {
		if in.Changed(f.Long) && f.Long != command.PassphraseFlag().Long && !slices.Contains(allowed, f.Long) {
			return fmt.Errorf("--%s %s", f.Long, why)
		}
	}
	return nil
}

// readTarget returns the target that the first argument names. A relative path is resolved only for the local daemon.
func readTarget(cli *command.CLI, in command.Input) (api.BackupTarget, error) {
	url := in.Args[0]
	if _, isLocal := cli.SocketPath(); isLocal && url != "" && url != "-" && !strings.Contains(url, ":") {
		var err error
		if url, err = filepath.Abs(url); err != nil {
			return api.BackupTarget{}, err
		}
	}
	return command.ReadBackupTarget(in, url)
}

func readAccess(cli *command.CLI, in command.Input, isNew bool) (access api.FullBackupAccess, err error) {
	if access.Target, err = readTarget(cli, in); err != nil {
		return access, err
	}
	passphrase, err := cli.Passphrase(in, isNew, false)
	if err == nil {
		access.Passphrase = secret.New(passphrase.Text())
	}
	return access, err
}

func readRetention(in command.Input) (keep api.Retention, _ error) {
	tiers := map[string]*int{
		"keep":         &keep.Last,
		"keep-hourly":  &keep.Hourly,
		"keep-daily":   &keep.Daily,
		"keep-weekly":  &keep.Weekly,
		"keep-monthly": &keep.Monthly,
		"keep-yearly":  &keep.Yearly,
	}
	isSet := false
	for name, count := range tiers {
		*count, isSet = int(min(flags.Get[uint64](in.Set, name), math.MaxInt32)), isSet || in.Changed(name)
	}
	if isSet && keep == (api.Retention{}) {
		return keep, errors.New("the --keep flags must keep at least one backup")
	}
	return keep, nil
}

func saveAll(ctx context.Context, cli *command.CLI, in command.Input, result *command.BackupResult) (err error) {
	r := api.FullBackupRequest{
		Every:         flags.Get[time.Duration](in.Set, "every"),
		Verify:        in.Bool("verify"),
		Limit:         flags.Get[uint64](in.Set, "limit"),
		TakeOver:      in.Bool("take-over"),
		ConfirmPrune:  in.Bool("confirm-prune"),
		ReadBackLimit: flags.Get[*int64](in.Set, "read-back-limit"),
	}
	if in.Changed("every") && r.Every == 0 {
		result.Status = command.BackupUnscheduled
		return stopSchedule(ctx, cli, in)
	}
	if in.Changed("continuous") {
		r.Continuous = new(in.Bool("continuous"))
	}
	r.KeepContinuous = flags.Get[time.Duration](in.Set, "keep-continuous")
	if r.Keep, err = readRetention(in); err != nil {
		return err
	}
	if r.FullBackupAccess, err = readAccess(cli, in, true); err != nil {
		return err
	}
	started, err := cli.Cluster().SaveFullBackup(ctx, r)
	if err != nil {
		return err
	}
	result.Status = command.BackupRunning
	result.Target = r.Target.URL
	result.Warnings = started.Warnings
	for _, warning := range started.Warnings {
		cli.Warnf("%s", warning)
	}
	if in.Bool("detach") {
		_, err := fmt.Fprintln(cli.Out, `The backup has started: "shoal backup ls" shows its progress.`)
		return err
	}
	var status api.FullBackupStatus
	err = watchProgress(ctx, cli, `The backup continues in the background: "shoal backup ls" shows its progress.`, func() (api.Progress, bool, error) {
		all, err := cli.Cluster().FullBackupTargets(ctx)
		i := slices.IndexFunc(all, func(s api.FullBackupStatus) bool {
			return s.RunID == started.ID || s.Outcome != nil && s.Outcome.RunID == started.ID
		})
		if i < 0 {
			return api.Progress{}, false, cmp.Or(err, errors.New("the cluster has no record of the backup"))
		}
		status = all[i]
		return status.Progress, status.RunID != started.ID, nil
	})
	if err != nil {
		return err
	}
	if err := showSaved(cli, status, result); err != nil || !r.IsContinuous() {
		return err
	}
	return awaitContinuous(ctx, cli, status.Target)
}

func stopSchedule(ctx context.Context, cli *command.CLI, in command.Input) error {
	target := api.BackupTarget{URL: strings.TrimSpace(in.Args[0])}
	if !strings.Contains(target.URL, ":") { // Only a directory can be read without credentials.
		var err error
		if target, err = readTarget(cli, in); err != nil {
			return err
		}
	}
	if err := cli.Cluster().StopFullBackups(ctx, endpoint.StopBackups{Target: target.URL}); err != nil {
		return err
	}
	_, err := fmt.Fprintf(cli.Out, "No more backups are made to %s. The saved backups stay there.\n", target.URL)
	return err
}

const (
	// stepEvery is how often the current step is read. The cluster state has only the end of the work.
	stepEvery = time.Second
	// progressEvery is how often the bytes of a step are printed.
	progressEvery = 5 * time.Second
)

// watchProgress prints the steps of a backup or a restore until look reports its end. It outlasts a change of leaders.
func watchProgress(ctx context.Context, cli *command.CLI, continues string, look func() (_ api.Progress, isDone bool, _ error)) error {
	var shown api.Progress
	var shownAt time.Time
	for changes := cli.Cluster().Changes(); ; {
		p, isDone, err := look()
		switch {
		case err != nil && ctx.Err() == nil && changes.Failed() > command.UnreachableFor:
			return fmt.Errorf("%w\n%s", err, continues)
		case err != nil:
		case isDone:
			return nil
		case p.Step != "" && (p.Step != shown.Step || p != shown && time.Since(shownAt) >= progressEvery):
			shown, shownAt = p, time.Now()
			_, _ = fmt.Fprintln(cli.Err, describeProgress(p))
		}
		if !changes.WaitUntil(ctx, time.Now().Add(stepEvery)) {
			return command.ExitError{Code: command.ExitFailed, Msg: continues}
		}
	}
}

func describeProgress(p api.Progress) string {
	text := strings.ToUpper(p.Step[:1]) + p.Step[1:]
	switch {
	case p.Total > 0:
		return fmt.Sprintf("%s: %s of %s", text, size(min(p.Bytes, p.Total)), size(p.Total))
	case p.Bytes > 0:
		return text + ": " + size(p.Bytes)
	}
	return text
}

func size(bytes uint64) string { return units.HumanSizeWithPrecision(float64(bytes), 3) }

func count(n int, word string) string { return fmt.Sprintf("%d %s", n, format.Plural(n, word)) }

// warningsOf returns the problems that do not fail a backup.
func warningsOf(o *api.FullBackupOutcome) []string {
	warnings := slices.Clone(o.Warnings)
	for _, name := range o.Shrunk {
		warnings = append(warnings, "volume "+name+" has become far smaller, so the last backup from before that is kept for a while")
	}
	if o.ReadBackProblem != "" {
		warnings = append(warnings, "the backups could not be read back, so a restore may fail: "+o.ReadBackProblem)
	}
	if o.PruneProblem != "" {
		warnings = append(warnings, "old backups were not removed: "+o.PruneProblem)
	}
	return warnings
}

func showSaved(cli *command.CLI, s api.FullBackupStatus, result *command.BackupResult) error {
	o := s.Outcome
	for _, warning := range warningsOf(o) {
		cli.Warnf("%s", warning)
		result.Warnings = append(result.Warnings, warning)
	}
	b := o.Backup
	if b == nil {
		result.Status = command.BackupFailed
		return fmt.Errorf("the backup failed: %s", o.Error)
	}
	result.SetSaved(b.At, b.Missing)
	result.ID = b.ID
	result.History = b.History
	result.SizeBytes = b.Bytes
	result.AddedBytes = b.Added
	var p format.Page
	p.Line("Saved backup %s to %s: the cluster's state, %s, %s and %s (%s, of which %s was uploaded).", b.ID, s.Target,
		count(len(b.Stacks), "stack"), count(b.Volumes, "volume"), count(b.Images, "built image"), size(b.Bytes), size(b.Added))
	if o.Removed > 0 {
		p.Line("Removed %s, which freed %s.", count(o.Removed, "old backup"), size(o.Freed))
	}
	if s.Every > 0 {
		p.Line("The cluster repeats the backup every %s, and keeps %s.", format.Interval(s.Every), s.Keep)
	}
	failed := p.Flush(cli.Out)
	if len(b.Missing) > 0 {
		failed = errors.Join(failed, fmt.Errorf("the backup is incomplete, so all earlier complete backups are kept. It lacks:\n  %s",
			strings.Join(b.Missing, "\n  ")))
	}
	if o.Damage != "" {
		failed = errors.Join(failed, fmt.Errorf("the target has damaged data, so check its disk, and then save again with --verify: %s", o.Damage))
	}
	return failed
}

// IsBackupFile reports whether the argument of "backup restore" names a file of "backup save", and not a target.
func IsBackupFile(arg string) bool {
	if info, err := os.Stat(arg); err == nil {
		return !info.IsDir()
	}
	login, _, hasColon := strings.Cut(arg, ":")
	isSSHShorthand := hasColon && strings.Contains(login, "@") && !strings.Contains(login, "/") // user@host:path
	isTarget := strings.HasPrefix(arg, "/") || strings.Contains(arg, "://") || isSSHShorthand
	return !isTarget || strings.HasSuffix(arg, backupSuffix)
}
