package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/health"
	"github.com/shoal-cluster/shoal/task/volume/backup"
)

// exitIncomplete is the exit code of a command that could recover only part of a damaged backup.
const exitIncomplete = 5

func backupCommands() []command.Spec {
	return []command.Spec{
		{
			Name:     "backup",
			Args:     "VOLUME [TARGET]",
			Usage:    "Back up a volume and its group to a directory, an SSH host or S3, now and optionally on a schedule",
			Flags:    backupFlags(),
			Arity:    upToTwo,
			Run:      runBackup,
			Examples: backupExamples,
		},
		{
			Name: "backups", Args: "VOLUME [TARGET]", Usage: "List the backups of a volume", Flags: listFlags(), Arity: upToTwo, Run: runBackups,
			Examples: backupsExamples,
		},
		{
			Name:     "restore",
			Args:     "VOLUME... [TARGET]",
			Usage:    "Restore a volume, or the volumes of one group, from a backup",
			Flags:    restoreFlags(),
			Arity:    command.AtLeastOne,
			Run:      runRestore,
			Examples: restoreExamples,
		},
		// The backup-* commands are not subcommands of "backup", because the first argument of "backup" is a
		// volume name, which could collide with a subcommand name.
		{
			Name:     "backup-files",
			Args:     "VOLUME TARGET [PATH...]",
			Usage:    "List the files in a backup, without a cluster",
			Flags:    filesFlags(),
			Arity:    volumeTargetPaths,
			Run:      runBackupFiles,
			Examples: backupFilesExamples,
		},
		{
			Name:     "backup-extract",
			Args:     "VOLUME TARGET [PATH...]",
			Usage:    "Extract files from a backup into a directory, without a cluster",
			Flags:    extractFlags(),
			Arity:    volumeTargetPaths,
			Run:      runBackupExtract,
			Examples: backupExtractExamples,
		},
		{
			Name:     "backup-rm",
			Args:     "VOLUME [TARGET]",
			Usage:    "Remove backups of a volume, and free their space",
			Flags:    removeBackupFlags(),
			Arity:    upToTwo,
			Run:      runBackupRemove,
			Examples: backupRemoveExamples,
		},
	}
}

func backupFlags() flags.Set {
	return command.BackupTargetFlags(
		flags.Span("every", "Repeat the backup at this interval, such as 1d; 0 makes no backup and removes the schedule for TARGET, or all schedules"),
		flags.Uint("keep", "Number of backups to keep at the target; older backups are removed"),
		flags.Bool("verify", "", "Verify the backup by reading all of it back, as a restore would"),
		flags.Bool("confirm-prune", "", "Also prune the backups that are kept because the volume's data shrank or was replaced"),
		onlyFlag(),
		excludeFlag(),
		takeOverFlag(),
		command.ResultFormatFlag(),
		limitFlag(), detachFlag(),
	)
}

func onlyFlag() *flags.Flag {
	return flags.Bool("only", "", "Leave out the volume's group: the other data that its services use")
}

func excludeFlag() *flags.Flag {
	return flags.List("exclude", "", "Leave out this member of the volume's group")
}

// groupRequest is like request, for the commands that have the flags --only and --exclude.
func groupRequest(cli *command.CLI, in command.Input, isNew bool) (api.BackupRequest, error) {
	if in.Bool("only") && in.Changed("exclude") {
		return api.BackupRequest{}, errors.New("--only and --exclude cannot be combined: --only leaves out all other volumes")
	}
	r, err := request(cli, in, isNew)
	r.Exclude = in.List("exclude")
	if in.Bool("only") {
		r.Scope = api.ScopeVolume
	}
	return r, err
}

func takeOverFlag() *flags.Flag {
	return flags.Bool("take-over", "", "Take over the backups that another swarm has written to the target")
}

func backupIDFlag() *flags.Flag {
	return flags.Text("backup", "", "ID of the backup (defaults to the latest backup or moment)")
}

// readWanted returns the backup or the time that --backup or --at names.
func readWanted(in command.Input) (w backup.Wanted, err error) {
	switch {
	case !in.Changed("at"):
		w.ID = in.Text("backup")
	case in.Changed("backup"):
		err = errors.New("--at and --backup cannot be combined: each of them chooses the backup")
	default:
		w.At, w.ID, err = health.ParseAt(in.Text("at"), time.Now())
	}
	return w, err
}

// findAt asks the cluster for the backup or the moment that --at selects, and shows it. It returns the ID.
func findAt(ctx context.Context, cli *command.CLI, r api.BackupRequest, w backup.Wanted) (string, error) {
	r.Snapshot, r.At = w.ID, w.At
	all, err := cli.Cluster().VolumeBackups(ctx, r.Source, r)
	if err != nil {
		return "", err
	}
	for _, s := range slices.Backward(all) {
		if s.ID != cmp.Or(w.ID, s.ID) {
			continue
		}
		if !s.At.IsZero() { // The restore reports a damaged backup.
			_, err = fmt.Fprintln(cli.Err, "Using "+health.NameBackupIn(s.ID, s.At, time.Local))
		}
		return s.ID, err
	}
	return "", fmt.Errorf(`volume %s has no backup or moment %q: see "shoal volume backups %[1]s" and "shoal backup ls"`, r.Source, w.ID)
}

func partialFlag() *flags.Flag {
	return flags.Bool("partial", "", "If the backup is damaged, recover the readable files, list the others, and exit with code 5")
}

func restoreFlags() flags.Set {
	return command.BackupTargetFlags(
		backupIDFlag(),
		command.AtFlag(),
		onlyFlag(),
		excludeFlag(),
		partialFlag(),
		flags.Text("to", "", "Name of the volume to restore into (defaults to the volume that was backed up)"),
		flags.Text("node", "", "Node to restore the volume on, which becomes its home node (defaults to the current home node)"),
		flags.Bool("force", "f", "Replace the existing data of the named volumes; the old data is kept under another name"),
		dryRunFlag(), limitFlag(), detachFlag(),
	)
}

// request builds a backup request from the TARGET argument and the target flags. If no target is given, the
// cluster uses the volume's default target.
func request(cli *command.CLI, in command.Input, isNew bool) (r api.BackupRequest, err error) {
	if strings.ContainsAny(in.Args[0], "/:") {
		return r, fmt.Errorf("%q is not a volume name: give the volume name first, and then the TARGET", in.Args[0])
	}
	if len(in.Args) < 2 {
		if i := slices.IndexFunc(command.BackupTargetFlags(), func(f *flags.Flag) bool { return in.Changed(f.Long) }); i >= 0 {
			err = fmt.Errorf("--%s requires a TARGET argument after the volume name", command.BackupTargetFlags()[i].Long)
		}
		return r, err
	}
	if r.Target, err = command.ReadBackupTarget(in, in.Args[1]); err != nil {
		return r, err
	}
	passphrase, err := cli.Passphrase(in, isNew, false)
	if err != nil {
		return r, err
	}
	r.Passphrase = passphrase[0]
	if len(passphrase) > 1 {
		r.Spellings = passphrase
	}
	return r, nil
}

// markWarnings prints the warnings of an operation with the prefix "Warning", and returns the operation without them.
func markWarnings(cli *command.CLI, started api.Started) api.Started {
	for _, warning := range started.Warnings {
		cli.Warnf("%s", warning)
	}
	started.Warnings = nil
	return started
}

// endSchedule removes the volume's backup schedule for TARGET, or all of its backup schedules if no TARGET is given.
func endSchedule(ctx context.Context, cli *command.CLI, in command.Input) error {
	name := in.Args[0]
	change := api.VolumeChange{NoSchedule: true}
	if len(in.Args) > 1 {
		change.ScheduleTarget = strings.TrimSpace(in.Args[1])
		if change.ScheduleTarget == "" {
			return errors.New("the TARGET is empty: name the target whose backup schedule to remove, or omit it to remove all schedules")
		}
	}
	return cli.Each(in.Args[:1], func(string) error {
		return cli.Cluster().UpdateVolume(ctx, name, change)
	})
}

func runBackup(ctx context.Context, cli *command.CLI, in command.Input) error {
	return cli.WithBackupResult(in, func(result *command.BackupResult) error { return saveBackup(ctx, cli, in, result) })
}

func saveBackup(ctx context.Context, cli *command.CLI, in command.Input, result *command.BackupResult) error {
	name, every := in.Args[0], flags.Get[time.Duration](in.Set, "every")
	if in.Changed("every") && every == 0 {
		result.Status = command.BackupUnscheduled
		return endSchedule(ctx, cli, in)
	}
	keep := flags.Get[uint64](in.Set, "keep")
	if in.Changed("keep") && (keep == 0 || keep > math.MaxInt32) {
		return fmt.Errorf("--keep %d: must be the number of backups to keep, 1 or more", keep)
	}
	r, err := groupRequest(cli, in, true)
	if err != nil {
		return err
	}
	r.Every, r.Keep, r.Verify, r.TakeOver, r.Limit = every, int(keep), in.Bool("verify"), in.Bool("take-over"), flags.Get[uint64](in.Set, "limit")
	r.ConfirmPrune = in.Bool("confirm-prune")
	started, err := cli.Cluster().BackUpVolume(ctx, name, r)
	if err != nil {
		return err
	}
	result.Status = command.BackupRunning
	result.Target = r.Target.URL
	result.Warnings = started.Warnings
	started = markWarnings(cli, started)
	if in.Bool("detach") {
		return follow(ctx, cli, started, true)
	}
	return awaitBackup(ctx, cli, started, result)
}

// splitRestoreArgs returns the further volumes that a restore names, and its arguments without them. A TARGET has a slash
// or a colon, which no volume name has.
func splitRestoreArgs(args []string) (others, rest []string) {
	end := len(args)
	if last := args[end-1]; end > 1 && (strings.ContainsAny(last, "/:") || strings.TrimSpace(last) == "") {
		end--
	}
	return args[1:end], slices.Concat(args[:1], args[end:])
}

func runRestore(ctx context.Context, cli *command.CLI, in command.Input) error {
	others, args := splitRestoreArgs(in.Args)
	in.Args = args
	wanted, err := readWanted(in)
	if err != nil {
		return err
	}
	r, err := groupRequest(cli, in, false)
	if err != nil {
		return err
	}
	r.Source, r.Snapshot, r.Node, r.Force, r.Limit = in.Args[0], wanted.ID, in.Text("node"), in.Bool("force"), flags.Get[uint64](in.Set, "limit")
	r.Partial = in.Bool("partial")
	r.With = others
	if in.Changed("at") {
		if r.Snapshot, err = findAt(ctx, cli, r, wanted); err != nil {
			return err
		}
	}
	name := cmp.Or(in.Text("to"), r.Source)
	return replaceData(ctx, cli, in, func(isDryRun bool) (api.Started, error) {
		r.DryRun = isDryRun
		started, err := cli.Cluster().RestoreVolume(ctx, name, r)
		if err != nil || !isDryRun {
			return started, err
		}
		return started, checkRestorePlan(started.Replacements, append([]string{name}, others...))
	})
}

// checkRestorePlan returns an error unless a restore would replace the named volumes and no others. A leader before
// api.Version07 ignores the further names, and replaces the whole group.
func checkRestorePlan(planned []api.VolumeReplacement, names []string) error {
	for _, r := range planned {
		if r.OldNode != "" && !slices.Contains(names, r.Volume) {
			return fmt.Errorf("the restore would also replace volume %s of the same group: name that volume, too, or add --only", r.Volume)
		}
	}
	for _, name := range names[1:] {
		if !slices.ContainsFunc(planned, func(r api.VolumeReplacement) bool { return r.Volume == name }) {
			return fmt.Errorf("volume %s cannot be restored together with %s: restore it with a separate command", name, names[0])
		}
	}
	return nil
}
