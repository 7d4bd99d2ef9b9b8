package swarm

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/docker/docker/api/types/swarm"
	"github.com/docker/go-units"
	"golang.org/x/term"

	"shoal/cli/command"
	"shoal/cli/flags"
	"shoal/cli/format"
	"shoal/internal/api"
	"shoal/internal/atomicfile"
	"shoal/internal/backup"
	"shoal/internal/visible"
)

// BackupCommands are those of "shoal backup".
func BackupCommands() []command.Spec {
	sealed := func(more ...*flags.Flag) flags.Set {
		return append(more, command.PassphraseFlag())
	}
	return []command.Spec{
		{
			Name: "save", Args: "FILE|-", Usage: "Save the whole state of the cluster, with its secrets and keys", Arity: command.One, Run: runBackup,
			Flags: sealed(flags.Uint("keep", "Save to a directory, under a name with the time, and keep only this many backups there")),
		},
		{
			Name: "inspect", Args: "FILE|-", Usage: "Check a backup, and display what is in it",
			Flags: sealed(flags.Text("format", "", `"json", or a Go template`)), Arity: command.One, Run: runBackupInspect,
		},
		{
			Name: "restore", Args: "FILE|-", Usage: "Make this node the manager of the cluster in a backup, after all its managers were lost", Arity: command.One, Run: runRestore,
			Flags: sealed(
				flags.Text("advertise-addr", "", `Advertised address (format: "<ip|interface>[:port]")`),
				flags.Text("data-path-addr", "", `Address or interface to use for data path traffic (format: "<ip|interface>")`),
				flags.Bool("force", "f", "Restore even if the cluster in the backup is running, and take over its nodes"),
				flags.Var("listen-addr", "", "node-addr", `Listen address (format: "<ip|interface>[:port]")`, command.NodeAddress).WithDefault(command.DefaultListenAddr),
			),
		},
	}
}

func runBackup(ctx context.Context, cli *command.CLI, in command.Input) error {
	path, keep, err := backupTarget(cli, in)
	if err != nil {
		return err
	}
	passphrase, err := cli.Passphrase(in, true, false)
	if err != nil {
		return err
	}
	if len(passphrase.Earlier.Reveal()) < minPassphrase {
		return fmt.Errorf("the passphrase is too short: whoever guesses it has all secrets of the cluster; use %d characters or more", minPassphrase)
	}
	response, err := cli.Send(ctx, http.MethodGet, "/shoal/backup", "", nil)
	if err != nil {
		return err
	}
	defer response.Body.Close()
	var h backup.Header
	save := func(w io.Writer) (err error) {
		h, err = sealBackup(w, response.Body, passphrase.Text())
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
	if h.Behind {
		fmt.Fprintf(cli.Err, "Warning: the managers have no quorum. This is what manager %s knows, and others may know more. If they are lost for good, \"shoal swarm init --force-new-cluster\" goes on with all that it has on its disk.\n", h.Manager.Hostname)
	}
	if path != "-" {
		fmt.Fprintf(cli.Out, "Saved %s to %s.\n", contents(h), path)
	}
	if !h.Behind {
		if err := cli.Ask(ctx, http.MethodPost, "/shoal/backup", struct{ Saved time.Time }{h.Saved}, nil); err != nil {
			fmt.Fprintf(cli.Err, "Warning: the backup is complete, but \"shoal doctor\" will not know of it: %v\n", err)
		}
	}
	if keep > 0 {
		return removeOldBackups(filepath.Dir(path), keep)
	}
	return nil
}

// minPassphrase is the length in bytes from which on a passphrase is accepted for new backups.
const minPassphrase = 8

// maxKeep is more than anybody has room for.
const maxKeep = 1 << 20

// backupTarget returns the new backup's file, and how many to keep beside it; 0 if --keep is not set.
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

// checkTarget returns an error for what a backup cannot be written to. The new file replaces an existing one.
func checkTarget(cli *command.CLI, path string) error {
	if path == "-" {
		if f, ok := visible.Raw(cli.Out).(*os.File); ok && term.IsTerminal(int(f.Fd())) {
			return errors.New("a backup is not readable text: name a file instead of -, or redirect the output")
		}
		return nil
	}
	info, err := os.Stat(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil && !info.Mode().IsRegular() {
		return fmt.Errorf("%s is not a regular file: name another one, or - for the standard output", path)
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
	if h.Locked {
		p.Line("Managers are locked: after a restart they need the unlock key of that time.")
	}
	return p.Flush(cli.Out)
}

// contents lists what a backup has.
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

func runRestore(ctx context.Context, cli *command.CLI, in command.Input) error {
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
	if info.Swarm.LocalNodeState != swarm.LocalNodeStateInactive { // before anybody types a passphrase
		return errors.New(backup.NotHere)
	}
	var h backup.Header
	err = withBackup(cli, in, func(plain *openedBackup) (err error) {
		h, err = restoreFrom(ctx, cli, in, plain)
		return err
	})
	if err != nil {
		return err
	}
	return showRestored(ctx, cli, h)
}

func restoreFrom(ctx context.Context, cli *command.CLI, in command.Input, plain *openedBackup) (h backup.Header, err error) {
	q := url.Values{"listenAddr": {cmp.Or(in.Text("listen-addr"), command.DefaultListenAddr)}, "advertiseAddr": {in.Text("advertise-addr")}, "dataPathAddr": {in.Text("data-path-addr")}}
	if in.Bool("force") {
		q.Set("force", "true")
	}
	response, err := cli.Send(ctx, http.MethodPost, "/shoal/restore?"+q.Encode(), "application/gzip", plain)
	if plain.err != nil {
		return h, fmt.Errorf("nothing was restored: %w", plain.err)
	}
	if err != nil {
		return h, suggestAddress(err)
	}
	defer response.Body.Close()
	return h, json.NewDecoder(response.Body).Decode(&h)
}

// showRestored says what the user has to do now.
func showRestored(ctx context.Context, cli *command.CLI, h backup.Header) error {
	var p format.Page
	p.Line("Restored the cluster as it was %s ago: %s.", strings.ToLower(units.HumanDuration(time.Since(h.Saved))), contents(h))
	p.Line("This node is its only manager now, in the place of %s.", h.Manager.Hostname)
	p.Line("")
	p.Line("If %s or another former manager is started again with its old data, no node follows it. To have it join,", h.Manager.Hostname)
	p.Line("run \"shoal swarm leave --force\" there first.")
	if h.Locked {
		p.Line("Managers are locked: \"shoal swarm unlock-key\" shows the key that this one needs after a restart.")
	}
	p.Line("The other nodes connect by themselves within half a minute; \"shoal node ls\" shows them. One that joined after the")
	p.Line("backup was saved has to leave (\"shoal swarm leave --force\") and join again. If one stays Down, run \"shoal doctor\" here.")
	p.Line("")
	if err := p.Flush(cli.Out); err != nil {
		return err
	}
	return printJoinCommand(ctx, cli, h.Manager.NodeID, "worker")
}
