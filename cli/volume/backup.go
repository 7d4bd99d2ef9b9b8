package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strings"
	"time"

	"shoal/cli/command"
	"shoal/cli/flags"
	"shoal/internal/api"
)

// exitIncomplete is the exit code of a command that got only a part of a damaged backup.
const exitIncomplete = 5

func backupCommands() []command.Spec {
	return []command.Spec{
		{
			Name:  "backup",
			Args:  "VOLUME [TARGET]",
			Usage: "Save a volume to a directory, an SSH host or S3, now and by a schedule",
			Flags: backupFlags(),
			Arity: upToTwo,
			Run:   runBackup,
		},
		{Name: "backups", Args: "VOLUME [TARGET]", Usage: "List the backups of a volume", Flags: listFlags(), Arity: upToTwo, Run: runBackups},
		{Name: "restore", Args: "VOLUME [TARGET]", Usage: "Make a backup the data of a volume", Flags: restoreFlags(), Arity: upToTwo, Run: runRestore},
		// These are not subcommands of "backup", whose first argument is a volume that may have any name.
		{
			Name:  "backup-files",
			Args:  "VOLUME TARGET [PATH...]",
			Usage: "List the files in a backup, without a cluster",
			Flags: filesFlags(),
			Arity: volumeTargetPaths,
			Run:   runBackupFiles,
		},
		{
			Name:  "backup-extract",
			Args:  "VOLUME TARGET [PATH...]",
			Usage: "Extract files from a backup into a directory, without a cluster",
			Flags: extractFlags(),
			Arity: volumeTargetPaths,
			Run:   runBackupExtract,
		},
		{
			Name:  "backup-rm",
			Args:  "VOLUME [TARGET]",
			Usage: "Remove backups of a volume, and free their space",
			Flags: removeBackupFlags(),
			Arity: upToTwo,
			Run:   runBackupRemove,
		},
	}
}

func backupFlags() flags.Set {
	return targetFlags(
		flags.Span("every", "Do it again this often, such as 1d; 0 only ends the schedule to TARGET, or all schedules"),
		flags.Uint("keep", "Remove all but this many backups from the target"),
		flags.Bool("verify", "", "Rehearse a restore: read the whole backup back, and check it"),
		flags.Bool("confirm-prune", "", "Confirm that the volume is meant to have far less data or other data, so that old backups are removed again"),
		takeOverFlag(),
		limitFlag(), detachFlag(),
	)
}

func takeOverFlag() *flags.Flag {
	return flags.Bool("take-over", "", "Go on with the backups that another swarm has made there")
}

func backupIDFlag() *flags.Flag {
	return flags.Text("backup", "", "ID of the backup (default the last one)")
}

func partialFlag() *flags.Flag {
	return flags.Bool("partial", "", "If the backup is damaged, take what is readable, list the rest, and exit with 5")
}

func restoreFlags() flags.Set {
	return targetFlags(
		flags.Text("backup", "", "ID of the backup (default the last one; required if that is empty or far smaller, and a service mounts the volume)"),
		partialFlag(),
		flags.Text("to", "", "Name of the volume that gets the data (default the same)"),
		flags.Text("node", "", "Node that becomes its home (default the present one)"),
		flags.Bool("force", "f", "Replace the data that the volume has; it is kept under another name"),
		limitFlag(), detachFlag(),
	)
}

// request returns what the flags say of a target. Without one, the cluster uses the volume's default target.
func request(cli *command.CLI, in command.Input, isNew bool) (r api.BackupRequest, err error) {
	if strings.ContainsAny(in.Args[0], "/:") {
		return r, fmt.Errorf("%q is no name of a volume: that comes first, and then the TARGET", in.Args[0])
	}
	if len(in.Args) < 2 {
		if i := slices.IndexFunc(targetFlags(), func(f *flags.Flag) bool { return in.Changed(f.Long) }); i >= 0 {
			err = fmt.Errorf("--%s needs the TARGET, after the name of the volume", targetFlags()[i].Long)
		}
		return r, err
	}
	if r.Target, err = readTarget(in, in.Args[1]); err != nil {
		return r, err
	}
	passphrase, err := cli.Passphrase(in, isNew, false)
	r.Passphrase = passphrase.Earlier
	if len(passphrase.Spellings) > 1 {
		r.Spellings = passphrase.Spellings
	}
	return r, err
}

// askWithPassphrase sends a request about backups. An older manager refuses the spellings of a passphrase,
// and then gets the one that its release would have sent.
func askWithPassphrase(ctx context.Context, cli *command.CLI, path string, r api.BackupRequest, answer any) error {
	err := cli.Ask(ctx, http.MethodPost, path, r, answer)
	if err != nil && len(r.Spellings) > 0 && strings.Contains(err.Error(), "Spellings") {
		r.Spellings = nil
		err = cli.Ask(ctx, http.MethodPost, path, r, answer)
	}
	return err
}

// startWithPassphrase is like start, for a backup or a restore.
func startWithPassphrase(ctx context.Context, cli *command.CLI, path string, r api.BackupRequest, detach bool) error {
	var started api.Started
	if err := askWithPassphrase(ctx, cli, path, r, &started); err != nil {
		return err
	}
	return follow(ctx, cli, started, detach)
}

// scheduleOfOlderLeader returns the target of a volume's schedule if the leader keeps only one, and otherwise "".
func scheduleOfOlderLeader(ctx context.Context, cli *command.CLI, name string) string {
	var s api.VolumeStatus
	// If this request fails, the one that follows it reports why.
	if cli.Ask(ctx, http.MethodGet, pathOf(name), nil, &s) != nil || s.Backup == nil || len(s.Backups) > 0 || s.Backup.Every == 0 {
		return ""
	}
	return s.Backup.Target
}

// endSchedule ends the schedule to the TARGET, or all schedules of the volume.
func endSchedule(ctx context.Context, cli *command.CLI, in command.Input) error {
	name := in.Args[0]
	change := api.VolumeChange{NoSchedule: true}
	if len(in.Args) > 1 {
		change.ScheduleTarget = strings.TrimSpace(in.Args[1])
		if change.ScheduleTarget == "" {
			return errors.New("the TARGET is empty: name the target whose schedule ends, or leave it out to end all schedules")
		}
		if only := scheduleOfOlderLeader(ctx, cli, name); only != "" {
			if !api.SameBackupURL(only, change.ScheduleTarget) {
				return fmt.Errorf("volume %s has no schedule to that TARGET, only to %s", name, only)
			}
			change.ScheduleTarget = ""
		}
	}
	return cli.Each(in.Args[:1], func(string) error {
		return cli.Ask(ctx, http.MethodPost, pathOf(name)+"/update", change, nil)
	})
}

func runBackup(ctx context.Context, cli *command.CLI, in command.Input) error {
	name, every := in.Args[0], flags.Get[time.Duration](in.Set, "every")
	if in.Changed("every") && every == 0 {
		return endSchedule(ctx, cli, in)
	}
	keep := flags.Get[uint64](in.Set, "keep")
	if in.Changed("keep") && (keep == 0 || keep > math.MaxInt32) {
		return fmt.Errorf("--keep %d: must be the number of backups that stay, 1 or more", keep)
	}
	r, err := request(cli, in, true)
	if err != nil {
		return err
	}
	r.Every, r.Keep, r.Verify, r.TakeOver, r.Limit = every, int(keep), in.Bool("verify"), in.Bool("take-over"), flags.Get[uint64](in.Set, "limit")
	r.ConfirmPrune = in.Bool("confirm-prune")
	if every > 0 && r.Target.URL != "" {
		if only := scheduleOfOlderLeader(ctx, cli, name); only != "" && !api.SameBackupURL(only, r.Target.URL) {
			return fmt.Errorf(`volume %s already has a schedule to %s, and the leader runs an older version of shoal, which keeps only one: `+
				`upgrade the managers first, or end that schedule with "shoal volume backup --every 0 %[1]s"`, name, only)
		}
	}
	return startWithPassphrase(ctx, cli, pathOf(name)+"/backup", r, in.Bool("detach"))
}

func runRestore(ctx context.Context, cli *command.CLI, in command.Input) error {
	r, err := request(cli, in, false)
	if err != nil {
		return err
	}
	r.Source, r.Snapshot, r.Node, r.Force, r.Limit = in.Args[0], in.Text("backup"), in.Text("node"), in.Bool("force"), flags.Get[uint64](in.Set, "limit")
	r.Partial = in.Bool("partial")
	return startWithPassphrase(ctx, cli, pathOf(cmp.Or(in.Text("to"), r.Source))+"/restore", r, in.Bool("detach"))
}
