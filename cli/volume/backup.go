package volume

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strings"
	"time"

	"shoal/cli/command"
	"shoal/cli/flags"
	"shoal/cli/format"
	"shoal/internal/api"
)

func backupCommands() []command.Spec {
	return []command.Spec{
		{Name: "backup", Args: "VOLUME [TARGET]", Usage: "Save a volume to a directory, an SSH host or S3, now and by a schedule", Flags: backupFlags(), Arity: upToTwo, Run: runBackup},
		{Name: "backups", Args: "VOLUME [TARGET]", Usage: "List the backups of a volume", Flags: listFlags(), Arity: upToTwo, Run: runBackups},
		{Name: "restore", Args: "VOLUME [TARGET]", Usage: "Make a backup the data of a volume", Flags: restoreFlags(), Arity: upToTwo, Run: runRestore},
	}
}

func backupFlags() flags.Set {
	return targetFlags(
		flags.Span("every", "Do it again this often, such as 1d; 0 only ends the schedule"),
		flags.Uint("keep", "Remove all but this many backups from the target"),
		flags.Bool("verify", "", "Rehearse a restore: read the whole backup back, and check it"),
		flags.Bool("take-over", "", "Go on with the backups that another swarm has made there"),
		limitFlag(), detachFlag(),
	)
}

func listFlags() flags.Set {
	return targetFlags(flags.Text("node", "", "Node that reads the target (default the volume's home)"), flags.Text("format", "", format.Usage), flags.Bool("quiet", "q", "Only display IDs"))
}

func restoreFlags() flags.Set {
	return targetFlags(
		flags.Text("backup", "", "ID of the backup (default the last one)"),
		flags.Text("to", "", "Name of the volume that gets the data (default the same)"),
		flags.Text("node", "", "Node that becomes its home (default the present one)"),
		flags.Bool("force", "f", "Replace the data that the volume has; it is kept under another name"),
		limitFlag(), detachFlag(),
	)
}

// request returns what the flags say of a target. Without one, the cluster uses the volume's last.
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
	r.Passphrase, err = cli.Passphrase(in, isNew, false)
	return r, err
}

func runBackup(ctx context.Context, cli *command.CLI, in command.Input) error {
	name, every := in.Args[0], flags.Get[time.Duration](in.Set, "every")
	if in.Changed("every") && every == 0 {
		return cli.Each(in.Args[:1], func(string) error {
			return cli.Ask(ctx, http.MethodPost, pathOf(name)+"/update", api.VolumeChange{NoSchedule: true}, nil)
		})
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
	return start(ctx, cli, pathOf(name)+"/backup", r, in.Bool("detach"))
}

func runRestore(ctx context.Context, cli *command.CLI, in command.Input) error {
	r, err := request(cli, in, false)
	if err != nil {
		return err
	}
	r.Source, r.Snapshot, r.Node, r.Force, r.Limit = in.Args[0], in.Text("backup"), in.Text("node"), in.Bool("force"), flags.Get[uint64](in.Set, "limit")
	return start(ctx, cli, pathOf(cmp.Or(in.Text("to"), r.Source))+"/restore", r, in.Bool("detach"))
}

func runBackups(ctx context.Context, cli *command.CLI, in command.Input) error {
	r, err := request(cli, in, false)
	if err != nil {
		return err
	}
	r.Node = in.Text("node")
	var all []api.VolumeSnapshot
	if err := cli.Ask(ctx, http.MethodPost, pathOf(in.Args[0])+"/backups", r, &all); err != nil {
		return err
	}
	t := format.Table{
		Headers: map[string]string{"ID": "ID", "Time": "TIME", "Size": "SIZE", "Files": "FILES", "Added": "ADDED"},
		Default: "{{.ID}}\t{{.Time}}\t{{.Size}}\t{{.Files}}\t{{.Added}}",
	}
	for _, s := range all {
		row := format.Row{"ID": s.ID, "Time": s.At.UTC().Format(time.DateTime + " MST"), "Size": size(s.Bytes), "Files": s.Files, "Added": size(s.Added)}
		if s.At.IsZero() {
			row["Time"] = "damaged"
		}
		t.Rows = append(t.Rows, row)
	}
	return t.Write(cli.Out, command.ListFormat(in, "{{.ID}}"))
}
