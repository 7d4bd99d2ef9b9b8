package volume

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
	"github.com/shoal-cluster/shoal/service/health"
	"github.com/shoal-cluster/shoal/task/volume/backup"
	"github.com/shoal-cluster/shoal/task/volume/target"
	"github.com/shoal-cluster/shoal/task/volume/tree"
)

// The commands in this file read a backup target directly from this machine. They need no daemon, and write
// nothing to the target.

var volumeTargetPaths = command.Arity{Min: 2, Max: -1}

func filesFlags() flags.Set {
	return command.BackupTargetFlags(
		backupIDFlag(),
		command.AtFlag(),
		flags.Bool("damaged", "", "Read all data in the backup, and list only the files that cannot be restored"),
		flags.Text("format", "", format.Usage),
		command.NoTruncFlag(),
		flags.Bool("quiet", "q", "Only display paths"),
	)
}

func extractFlags() flags.Set {
	return command.BackupTargetFlags(
		backupIDFlag(),
		command.AtFlag(),
		flags.Text("output", "o", "Directory to write to; it must be empty or not exist"),
		partialFlag(),
		limitFlag(),
	)
}

// withRepository opens a volume's backup repository for reading, and passes the repository to the use callback.
func withRepository(ctx context.Context, name string, plan api.BackupPlan, use func(*backup.Repository) error) error {
	url := plan.Target.URL
	if !strings.Contains(url, ":") || filepath.VolumeName(url) != "" {
		absolute, err := filepath.Abs(url)
		if err != nil {
			return err
		}
		// The path of a backup target starts with a slash, which on Windows means the current drive.
		current, _ := filepath.Abs(".")
		if !strings.EqualFold(filepath.VolumeName(absolute), filepath.VolumeName(current)) {
			return fmt.Errorf("target %s is on another drive: change to that drive first", url)
		}
		plan.Target.URL = filepath.ToSlash(strings.TrimPrefix(absolute, filepath.VolumeName(absolute)))
	}
	store, err := target.Open(ctx, target.ConfigOf(plan.Target))
	if err != nil {
		return err
	}
	defer store.Close()
	options := backup.Options{Volume: name, Passphrase: secret.New(asReceived(plan.Passphrase.Reveal())), OtherPassphrases: secret.NewAll(otherSpellings(plan))}
	repository, err := backup.Open(ctx, store, options)
	if errors.Is(err, fs.ErrPermission) && plan.IsDirectory() {
		return fmt.Errorf("%w; the daemon writes backups that only root can read: run this as root, or on a copy that you own", err)
	}
	if errors.Is(err, backup.ErrNoRepository) && plan.IsDirectory() {
		return fmt.Errorf("%w; this command reads a directory on this machine, so run it on the node that has the backups", err)
	}
	if err != nil {
		return err
	}
	return use(repository)
}

func otherSpellings(plan api.BackupPlan) (others []string) {
	for _, spelling := range plan.Spellings {
		if spelling != plan.Passphrase {
			others = append(others, asReceived(spelling.Reveal()))
		}
	}
	return others
}

// asReceived returns a passphrase as a node receives it. JSON replaces each byte that is not UTF-8 with U+FFFD.
func asReceived(passphrase string) string { return string([]rune(passphrase)) }

func listLocally(ctx context.Context, name string, plan api.BackupPlan) (all []api.VolumeSnapshot, err error) {
	err = withRepository(ctx, name, plan, func(repository *backup.Repository) error {
		all, err = repository.DescribeWith(ctx, backup.Wanted{})
		return err
	})
	return all, err
}

// withChoice passes the backup or the moment that a command names to the use callback.
func withChoice(ctx context.Context, cli *command.CLI, in command.Input, use func(backup.Choice) error) error {
	wanted, err := readWanted(in)
	if err != nil {
		return err
	}
	r, err := request(cli, in, false)
	if err != nil {
		return err
	}
	return withRepository(ctx, in.Args[0], r.BackupPlan, func(repository *backup.Repository) error {
		chosen, err := repository.Choose(ctx, wanted)
		if err != nil {
			return err
		}
		if s := chosen.Shown; in.Changed("at") && !s.Time.IsZero() {
			_, _ = fmt.Fprintln(cli.Err, "Using "+health.NameBackupIn(s.ID, s.Time, time.Local))
		}
		return use(chosen)
	})
}

// warnAboutChoice warns if a backup is far smaller than earlier ones, or may be from the wrong cluster.
func warnAboutChoice(cli *command.CLI, list backup.Listing, s backup.Snapshot) {
	if list.Ambiguity != nil {
		cli.Warnf("%v; --backup chooses a backup.", list.Ambiguity)
	}
	if shrunk := list.Describe(s).Shrunk; shrunk != "" {
		cli.Warnf("%s; use --backup to choose another backup.", shrunk)
	}
}

func runBackupFiles(ctx context.Context, cli *command.CLI, in command.Input) error {
	options := backup.ReadOptions{Paths: in.Args[2:], Partial: true}
	return withChoice(ctx, cli, in, func(chosen backup.Choice) error {
		if in.Bool("damaged") {
			return listDamaged(ctx, cli, in, chosen, options)
		}
		s, files, damage, err := chosen.Repository.Files(ctx, chosen.ID, options)
		if err != nil {
			return err
		}
		warnAboutChoice(cli, chosen.Listing, s)
		if err := cli.PrintTable(fileTable(files), command.ListFormat(in, "{{.Path}}")); err != nil {
			return err
		}
		return incomplete(chosen.Named(s), damage)
	})
}

func listDamaged(ctx context.Context, cli *command.CLI, in command.Input, chosen backup.Choice, options backup.ReadOptions) error {
	s, stats, err := chosen.Repository.Verify(ctx, chosen.ID, options)
	if err != nil {
		return err
	}
	t := format.Table{Headers: map[string]string{"Lost": "LOST", "Path": "PATH"}, Default: "{{.Lost}}\t{{.Path}}", Wrapped: "Path"}
	for _, f := range stats.Damage.Files {
		t.Rows = append(t.Rows, format.Row{"Lost": size(uint64(f.Lost)), "Path": f.Path, "Raw": format.Raw{"LostBytes": f.Lost}})
	}
	if err := cli.PrintTable(t, command.ListFormat(in, "{{.Path}}")); err != nil {
		return err
	}
	return incomplete(chosen.Named(s), stats.Damage)
}

// incomplete returns the exit error for a command that could read only part of a backup, or nil if the backup
// is not damaged.
func incomplete(s backup.Snapshot, damage backup.Damage) error {
	if !damage.Any() {
		return nil
	}
	return command.ExitError{Code: exitIncomplete, Msg: fmt.Sprintf("Backup %s is damaged: %s.", s.ID, damage.Summary(3))}
}

func fileTable(files []tree.File) format.Table {
	kinds := map[tree.Kind]string{
		tree.Directory:   "directory",
		tree.Regular:     "file",
		tree.Symlink:     "symlink",
		tree.Hardlink:    "hardlink",
		tree.Fifo:        "pipe",
		tree.Socket:      "socket",
		tree.CharDevice:  "device",
		tree.BlockDevice: "device",
	}
	t := format.Table{
		Headers: map[string]string{
			"Type":     "TYPE",
			"Mode":     "MODE",
			"Owner":    "OWNER",
			"Size":     "SIZE",
			"Bytes":    "BYTES",
			"Modified": "MODIFIED",
			"Path":     "PATH",
			"Target":   "TARGET",
		},
		Default:  "{{.Type}}\t{{.Mode}}\t{{.Owner}}\t{{.Size}}\t{{.Modified}}\t{{.Path}}",
		Optional: []string{"Owner", "Mode"}, Wrapped: "Path",
	}
	entries := make(map[string]*tree.Entry, len(files))
	for i, f := range files {
		entries[f.Path] = &files[i].Entry
		if f.Path == tree.Root {
			continue
		}
		e := &f.Entry
		if first := entries[f.Target]; f.Kind == tree.Hardlink && first != nil {
			e = first // A hard link has no metadata of its own.
		}
		t.Rows = append(t.Rows, format.Row{
			"Type":     kinds[f.Kind],
			"Mode":     fmt.Sprintf("%04o", e.Mode),
			"Owner":    fmt.Sprintf("%d:%d", e.UID, e.GID),
			"Size":     size(uint64(e.Size)),
			"Bytes":    e.Size,
			"Modified": utc(time.Unix(0, e.Mtime)),
			"Path":     f.Path,
			"Target":   f.Target,
			"Raw":      format.Raw{"SizeBytes": e.Size, "ModifiedAt": format.Timestamp(time.Unix(0, e.Mtime))},
		})
	}
	return t
}

func runBackupExtract(ctx context.Context, cli *command.CLI, in command.Input) error {
	dir := in.Text("output")
	if dir == "" {
		return errors.New("--output is missing: name the directory to extract the files into")
	}
	options := backup.ReadOptions{Paths: in.Args[2:], Partial: in.Bool("partial"), Limit: int64(flags.Get[uint64](in.Set, "limit"))}
	return withChoice(ctx, cli, in, func(chosen backup.Choice) error {
		done, err := chosen.Repository.Extract(ctx, chosen.ID, dir, options)
		if errors.Is(err, backup.ErrPartlyReadable) {
			return fmt.Errorf("nothing was extracted: %w; add --partial to extract the rest, or choose another backup with --backup", err)
		}
		if err != nil {
			return err
		}
		s := chosen.Named(done.Snapshot)
		fmt.Fprintf(cli.Out, "Extracted %s (%s) from %s to %s.\n",
			countFiles(done.Files), size(uint64(done.Stats.Processed)), health.NameBackup(s.ID, s.Time), dir)
		warnAboutChoice(cli, chosen.Listing, done.Snapshot)
		cli.Warn(extractionWarnings(done))
		return incomplete(s, done.Stats.Damage)
	})
}

// extractionWarnings returns warnings about the files and metadata that could not be extracted from a backup.
func extractionWarnings(done backup.Extracted) (lines []string) {
	add := func(n int, text string) {
		if n > 0 {
			lines = append(lines, fmt.Sprintf(text, countFiles(n)))
		}
	}
	add(done.Owners, "The owners and setuid bits of %s were not kept: that requires root and a file system that supports file ownership.")
	add(done.Modes, "The permissions or times of %s were not kept: the file system refused them.")
	add(done.Xattrs, "The extended attributes of %s, such as ACLs and capabilities, were not kept.")
	add(done.Links, "Links were left out (%s): the file system refused them.")
	add(done.Special, `Devices, sockets and named pipes were left out (%s): only "shoal volume restore" creates them.`)
	for _, f := range done.Stats.Damage.Files {
		if f.KeptAs == "" {
			lines = append(lines, fmt.Sprintf("Missing: %q", f.Path))
		} else {
			lines = append(lines, fmt.Sprintf("Damaged: %q has zeros in place of %s", f.KeptAs, size(uint64(f.Lost))))
		}
	}
	return lines
}

func countFiles(n int) string { return fmt.Sprintf("%d %s", n, format.Plural(n, "file")) }
