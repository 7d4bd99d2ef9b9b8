package swarm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/go-units"
	"golang.org/x/term"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/backup"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/atomicfile"
	"github.com/shoal-cluster/shoal/cluster/lib/backuprules"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/cluster/lib/visible"
)

// BackupCommands returns the subcommands of "shoal backup".
func BackupCommands() []command.Spec {
	return []command.Spec{
		{
			Name:     "save",
			Args:     "TARGET|FILE|-",
			Usage:    "Back up everything with --all, or else only the cluster's state, with its secrets and keys, to a file",
			Flags:    saveFlags(),
			Arity:    command.One,
			Run:      runBackup,
			Examples: backupSaveExamples,
		},
		{
			Name:     "ls",
			Args:     "[TARGET]",
			Usage:    "List the cluster's backup targets, or the backups at one target",
			Flags:    listFlags(),
			Arity:    command.Arity{Max: 1},
			Run:      runBackupList,
			Examples: backupListExamples,
		},
		{
			Name:     "inspect",
			Args:     "FILE|-",
			Usage:    "Verify a backup file and display its contents",
			Flags:    flags.Set{flags.Text("format", "", `"json", or a Go template`), command.PassphraseFlag()},
			Arity:    command.One,
			Run:      runBackupInspect,
			Examples: backupInspectExamples,
		},
		{
			Name:     "restore",
			Args:     "TARGET|FILE|-",
			Usage:    "Restore a lost cluster on this server, or one stack into the running cluster",
			Flags:    restoreFlags(),
			Arity:    command.One,
			Run:      runRestore,
			Examples: backupRestoreExamples,
		},
		verifyCommand(),
	}
}

func runBackup(ctx context.Context, cli *command.CLI, in command.Input) error {
	if in.Changed("format") && in.Args[0] == "-" {
		return errors.New("--format cannot be combined with -, because the backup itself goes to standard output")
	}
	return cli.WithBackupResult(in, func(result *command.BackupResult) error {
		if in.Bool("all") {
			return saveAll(ctx, cli, in, result)
		}
		return saveState(ctx, cli, in, result)
	})
}

func saveState(ctx context.Context, cli *command.CLI, in command.Input, result *command.BackupResult) error {
	if err := refuseOtherFlags(in, saveFlags(), "needs --all", "all", "keep", "format"); err != nil {
		return err
	}
	if strings.Contains(in.Args[0], "://") {
		return errors.New("a backup to an SSH host or S3 needs --all")
	}
	path, keep, err := backupTarget(cli, in)
	if err != nil {
		return err
	}
	passphrase, err := cli.Passphrase(in, true, false)
	if err != nil {
		return err
	}
	if len(passphrase.Text()) < backuprules.MinPassphrase {
		return fmt.Errorf("the passphrase is too short: anyone who guesses it can read all secrets of the cluster; "+
			"use %d characters or more", backuprules.MinPassphrase)
	}
	response, err := cli.Cluster().SaveBackup(ctx)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	var h backup.Header
	save := func(w io.Writer) (err error) {
		h, err = sealBackup(w, response.Body, passphrase.Text())
		if _, missing := os.Lstat(path); err == nil && len(h.Incomplete) > 0 && path != "-" && missing == nil {
			return fmt.Errorf("%s was not replaced, because the new backup would be incomplete: %w", path, errIncomplete(h))
		}
		return err
	}
	if path == "-" {
		err = save(visible.Raw(cli.Out))
	} else {
		err = atomicfile.WriteWith(path, 0o600, save)
	}
	if err != nil {
		return fmt.Errorf("save the backup: %w", err)
	}
	result.Target = path
	result.SetSaved(h.Saved, h.Incomplete)
	if h.Behind {
		cli.Warnf("the managers have no quorum. This backup has the state of manager %s, and other managers "+
			"may have newer state. If the other managers are permanently lost, \"shoal swarm init --force-new-cluster\" recovers "+
			"the cluster with all data on this manager's disk.", h.Manager.Hostname)
	}
	if len(h.Incomplete) > 0 {
		// The file is kept, because an incomplete backup is better than none. It replaces no older backup.
		return fmt.Errorf("the backup was saved, but is incomplete: %w", errIncomplete(h))
	}
	if path != "-" {
		fmt.Fprintf(cli.Out, "Saved %s to %s.\n", contents(h), path)
	}
	if !h.Behind {
		warnAboutVolumes(ctx, cli, result)
		if err := cli.Cluster().RecordBackup(ctx, endpoint.BackupSaved{Saved: h.Saved}); err != nil {
			cli.Warnf("the backup is complete, but could not be recorded in the cluster, so \"shoal doctor\" "+
				"will not know of it: %v", err)
		}
	}
	if keep > 0 {
		return removeOldBackups(filepath.Dir(path), keep)
	}
	return nil
}

func errIncomplete(h backup.Header) error {
	return fmt.Errorf("no manager that answers has the project files %s: start the managers that are down, or deploy these projects again",
		strings.Join(h.Incomplete, ", "))
}

// warnAboutVolumes says that a backup of the state has no data, unless all volumes have recent backups of another kind.
func warnAboutVolumes(ctx context.Context, cli *command.CLI, result *command.BackupResult) {
	all, err := cli.Cluster().Volumes(ctx, endpoint.VolumeParams{})
	unsaved := slices.DeleteFunc(all, func(v api.VolumeStatus) bool {
		return v.Labels[api.BackupLabel] == "false" || v.Node == "" || min(time.Since(v.FullBackupAt), time.Since(v.LastBackup())) < api.RecentBackup
	})
	if err != nil || len(unsaved) == 0 {
		return // The backup itself has succeeded.
	}
	warning := fmt.Sprintf(`this backup does not have the data of %s, such as %s: "shoal backup save --all TARGET" saves everything`,
		count(len(unsaved), "volume"), unsaved[0].Name)
	cli.Warnf("%s", warning)
	result.Warnings = append(result.Warnings, warning)
}

// maxKeep is the upper limit for --keep. It is more backups than any disk has room for.
const maxKeep = 1 << 20

// backupTarget returns the path of the new backup file and the number of backups to keep in its directory.
// The number is 0 if --keep is not set.
func backupTarget(cli *command.CLI, in command.Input) (path string, keep int, err error) {
	path = in.Args[0]
	if !in.Changed("keep") {
		return path, 0, checkTarget(cli, path)
	}
	n := flags.Get[uint64](in.Set, "keep")
	if n == 0 || n > maxKeep {
		return "", 0, fmt.Errorf("--keep %d: must be a number from 1 to %d", n, maxKeep)
	}
	if info, err := os.Stat(path); err != nil || !info.IsDir() {
		return "", 0, fmt.Errorf("%s is not a directory, which --keep needs", path)
	}
	return filepath.Join(path, backupName(time.Now())), int(n), nil
}

// checkTarget returns an error if a backup cannot be written to the path. An existing regular file is
// accepted and will be replaced.
func checkTarget(cli *command.CLI, path string) error {
	if path == "-" {
		if f, ok := visible.Raw(cli.Out).(*os.File); ok && term.IsTerminal(int(f.Fd())) {
			return errors.New("cannot write a binary backup to a terminal: specify a file instead of -, or redirect the output")
		}
		return nil
	}
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil && !info.Mode().IsRegular() {
		return fmt.Errorf("%s is not a regular file: specify another file or - for standard output, or add --all", path)
	}
	return err
}

func runBackupInspect(_ context.Context, cli *command.CLI, in command.Input) error {
	var h backup.Header
	err := withBackup(cli, in, func(plain *openedBackup) error {
		return backup.Read(plain, func(is backup.Header, _ io.Reader) error {
			h = is
			return nil
		})
	})
	if err != nil {
		return err
	}
	if how := in.Text("format"); how != "" {
		return format.One(cli.Out, how, h)
	}
	var p format.Page
	p.Line("Cluster:   %s", h.ClusterID)
	p.Line("Saved:     %s (%s ago)", h.Saved.Format(time.RFC3339), strings.ToLower(units.HumanDuration(time.Since(h.Saved))))
	p.Line("Version:   %s", h.Version)
	p.Line("Leader:    %s (%s), %s", h.Manager.Hostname, h.Manager.NodeID, h.Manager.Addr)
	p.Line("Contents:  %s", contents(h))
	if h.Behind {
		p.Line("Saved without a quorum: the last changes may be missing.")
	}
	describeIncomplete(&p, h)
	if h.Locked {
		p.Line("Managers are locked: after a restart they need the unlock key that was valid when the backup was saved.")
	}
	return p.Flush(cli.Out)
}

func describeIncomplete(p *format.Page, h backup.Header) {
	if len(h.Incomplete) > 0 {
		p.Line("The backup does not have the project files %s: deploy these projects again.", strings.Join(h.Incomplete, ", "))
	}
}

// contents summarizes how many objects of each kind a backup contains.
func contents(h backup.Header) string {
	var parts []string
	for _, k := range []struct {
		kind api.Kind
		name string
	}{
		{api.KindNode, "node"},
		{api.KindService, "service"},
		{api.KindTask, "task"},
		{api.KindNetwork, "network"},
		{api.KindSecret, "secret"},
		{api.KindConfig, "config"},
		{api.KindRegistry, "registry login"},
		{api.KindToken, "token"},
	} {
		if n := h.Objects[k.kind]; n > 0 {
			parts = append(parts, fmt.Sprintf("%d %s", n, format.Plural(n, k.name)))
		}
	}
	return strings.Join(parts, ", ")
}

func restoreBackup(ctx context.Context, cli *command.CLI, in command.Input, result *restoreResult) error {
	if err := cli.EnsureDaemon(ctx); err != nil {
		return err
	}
	conn, err := cli.API()
	if err != nil {
		return err
	}
	info, err := conn.Info(ctx)
	if err != nil {
		return err
	}
	isInCluster := info.Swarm.LocalNodeState != swarm.LocalNodeStateInactive
	if !IsBackupFile(in.Args[0]) {
		return restoreAll(ctx, cli, in, isInCluster, result)
	}
	const why = `needs the TARGET of "backup save --all": an absolute path, ssh://USER@HOST/PATH or s3://BUCKET/PREFIX`
	if err := refuseOtherFlags(in, restoreFlags(), why, "advertise-addr", "data-path-addr", "force", "format", "listen-addr"); err != nil {
		return err
	}
	if isInCluster { // Check this before prompting the user for a passphrase.
		return errors.New(backup.NotHere)
	}
	var h backup.Restored
	err = withBackup(cli, in, func(plain *openedBackup) (err error) {
		h, err = restoreFrom(ctx, cli, in, plain)
		return err
	})
	if err != nil {
		return err
	}
	result.Status, result.SavedAt = "restored", h.Saved
	return showRestored(ctx, cli, h)
}

func restoreParams(in command.Input) endpoint.RestoreParams {
	return endpoint.RestoreParams{
		ListenAddr:    cmp.Or(in.Text("listen-addr"), command.DefaultListenAddr),
		AdvertiseAddr: in.Text("advertise-addr"),
		DataPathAddr:  in.Text("data-path-addr"),
		Force:         in.Bool("force"),
	}
}

func restoreFrom(ctx context.Context, cli *command.CLI, in command.Input, plain *openedBackup) (h backup.Restored, err error) {
	h, err = cli.Cluster().RestoreBackup(ctx, restoreParams(in), plain)
	if plain.err != nil {
		return h, fmt.Errorf("nothing was restored: %w", plain.err)
	}
	if err != nil {
		return h, suggestAddress(err)
	}
	return h, nil
}

// showRestored prints a summary of the restored cluster and the user's next steps.
func showRestored(ctx context.Context, cli *command.CLI, h backup.Restored) error {
	var p format.Page
	p.Line("Restored the cluster as it was %s ago: %s.", strings.ToLower(units.HumanDuration(time.Since(h.Saved))), contents(h.Header))
	describeIncomplete(&p, h.Header)
	p.Line("This node is now the cluster's only manager, and replaces %s.", h.Manager.Hostname)
	p.Line("")
	p.Line("If %s or another former manager is started again with its old data, the nodes will ignore it. To rejoin that manager,", h.Manager.Hostname)
	p.Line("run \"shoal swarm leave --force\" on that manager first.")
	if h.Locked {
		p.Line("Managers are locked: \"shoal swarm unlock-key\" shows the key that this manager needs after a restart.")
	}
	p.Line("The other nodes connect automatically within half a minute if this manager can reach them (see \"shoal node ls\").")
	if len(h.Unreachable) > 0 {
		describeUnreachable(&p, h.Unreachable, reconnectAddress(ctx, cli))
	}
	p.Line("A node that joined after the backup was saved has to leave (\"shoal swarm leave --force\") and join again.")
	p.Line("If a node stays Down, run \"shoal doctor\" here.")
	p.Line("")
	if err := p.Flush(cli.Out); err != nil {
		return err
	}
	return printJoinCommand(ctx, cli, h.Manager.NodeID, "worker")
}

// The names of backup files in a directory contain a timestamp, so sorting by name sorts the backups by age.
const (
	backupPrefix = "shoal-"
	backupSuffix = ".backup"
	backupTime   = "20060102T150405Z"
)

func backupName(at time.Time) string {
	return backupPrefix + at.UTC().Format(backupTime) + backupSuffix
}

// removeOldBackups removes all but the newest backups in a directory.
func removeOldBackups(dir string, keep int) error {
	files, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	var names []string
	for _, f := range files {
		names = append(names, f.Name())
	}
	var errs []error
	for _, name := range superseded(names, keep) {
		errs = append(errs, os.Remove(filepath.Join(dir, name)))
	}
	if err := errors.Join(errs...); err != nil {
		return fmt.Errorf("the new backup is complete, but old backups cannot be removed: %w", err)
	}
	return nil
}

// superseded returns the names of the backup files to delete: all except the newest keep backups. Files that
// are not named like backups belong to the user and are never returned.
func superseded(names []string, keep int) []string {
	found := slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		at, ok := strings.CutPrefix(strings.TrimSuffix(name, backupSuffix), backupPrefix)
		_, err := time.Parse(backupTime, at)
		return !ok || err != nil || !strings.HasSuffix(name, backupSuffix)
	})
	slices.Sort(found)
	return found[:max(0, len(found)-keep)]
}
