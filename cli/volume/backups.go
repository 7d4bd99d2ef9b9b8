package volume

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/containerd/errdefs"
	"github.com/docker/docker/client"

	"shoal/cli/command"
	"shoal/cli/flags"
	"shoal/cli/format"
	"shoal/internal/api"
)

func listFlags() flags.Set {
	return targetFlags(
		flags.Text("node", "", "Node that reads the target (default the volume's home, and each node that has backups in a directory)"),
		flags.Bool("local", "", "Read the TARGET from this machine, without a cluster (default if no manager answers)"),
		flags.Text("format", "", format.Usage),
		flags.Bool("quiet", "q", "Only display IDs"),
	)
}

func removeBackupFlags() flags.Set {
	return targetFlags(
		flags.List("backup", "", "ID of a backup to remove"),
		flags.Text("node", "", "Node that removes the backups (default the node that has them)"),
		flags.Bool("force", "f", "Also remove the last whole backup at the target"),
		takeOverFlag(),
	)
}

func runBackups(ctx context.Context, cli *command.CLI, in command.Input) error {
	switch {
	case in.Bool("local") && len(in.Args) < 2:
		return errors.New("--local needs the TARGET, after the name of the volume")
	case in.Bool("local") && in.Changed("node"):
		return errors.New("--local and --node exclude each other: either this machine or that node reads the target")
	}
	r, err := request(cli, in, false)
	if err != nil {
		return err
	}
	r.Node = in.Text("node")
	all, notes, err := findBackups(ctx, cli, in.Args[0], r, in.Bool("local"))
	if err != nil {
		return err
	}
	if err := backupTable(all).Write(cli.Out, command.ListFormat(in, "{{.ID}}")); err != nil {
		return err
	}
	if i := slices.IndexFunc(all, func(s api.VolumeSnapshot) bool { return s.Shrunk != "" }); i >= 0 {
		notes = append(notes, "Warning: "+all[i].Shrunk+".")
	}
	cli.Warn(notes)
	return nil
}

// findBackups lists the backups at a target. The notes name other places that have backups of the volume.
func findBackups(ctx context.Context, cli *command.CLI, name string, r api.BackupRequest, local bool) (all []api.VolumeSnapshot, notes []string, err error) {
	if !local {
		err = askWithPassphrase(ctx, cli, pathOf(name)+"/backups", r, &all)
		var s api.VolumeStatus
		// A volume that the cluster does not know has no other places.
		if err == nil && r.Node == "" && cli.Ask(ctx, http.MethodGet, pathOf(name), nil, &s) == nil {
			notes = unlistedBackups(s, r.Target.URL, all)
		}
		if err == nil || r.Target.URL == "" || r.Node != "" || !hasNoManager(err) {
			return all, notes, err
		}
		fmt.Fprintln(cli.Err, "No manager answers, so this machine reads the target.")
	}
	all, err = listLocally(ctx, name, r.BackupPlan)
	return all, nil, err
}

func hasNoManager(err error) bool {
	return client.IsErrConnectionFailed(err) || strings.Contains(err.Error(), "This node is not a swarm manager")
}

// unlistedBackups names the nodes and targets that have backups which are not in a list. Without a URL,
// the list is that of the default target.
func unlistedBackups(s api.VolumeStatus, url string, listed []api.VolumeSnapshot) (notes []string) {
	for i, b := range s.AllBackups() {
		isListed := url == "" && i == 0 || url != "" && api.SameBackupURL(url, b.Target)
		if !isListed {
			if url == "" {
				notes = append(notes, fmt.Sprintf("More backups are at %s: name it as the TARGET to list them.", b.Target))
			}
			continue
		}
		for _, l := range b.Locations {
			hasListed := slices.ContainsFunc(listed, func(s api.VolumeSnapshot) bool { return slices.Contains(s.Nodes, l.Node) })
			if hasListed || l.Storage == api.StorageNetwork {
				continue
			}
			why := "which lists none now: --node " + l.Node + " shows why"
			if l.Removed {
				why = "which has left the cluster: use --local on that machine"
			} else if l.Down {
				why = "which is down"
			}
			notes = append(notes, fmt.Sprintf("Backups up to %s were written to %s on node %s, %s.", utc(l.At), b.Target, l.Node, why))
		}
	}
	return notes
}

func backupTable(all []api.VolumeSnapshot) format.Table {
	t := format.Table{
		Headers: map[string]string{"ID": "ID", "Time": "TIME", "Size": "SIZE", "Files": "FILES", "Added": "ADDED", "Node": "NODE"},
		Default: "{{.ID}}\t{{.Time}}\t{{.Size}}\t{{.Files}}\t{{.Added}}",
	}
	if slices.ContainsFunc(all, func(s api.VolumeSnapshot) bool { return len(s.Nodes) > 0 }) {
		t.Default += "\t{{.Node}}"
	}
	for _, s := range all {
		row := format.Row{"ID": s.ID, "Time": utc(s.At), "Size": size(s.Bytes), "Files": s.Files, "Added": size(s.Added), "Node": strings.Join(s.Nodes, ",")}
		if s.At.IsZero() {
			row["Time"] = "damaged"
		}
		t.Rows = append(t.Rows, row)
	}
	return t
}

func runBackupRemove(ctx context.Context, cli *command.CLI, in command.Input) error {
	if len(in.List("backup")) == 0 {
		return fmt.Errorf(`--backup is missing: name the ID of each backup to remove; "shoal volume backups %s" lists them`, in.Args[0])
	}
	r, err := request(cli, in, false)
	if err != nil {
		return err
	}
	r.Remove = in.List("backup")
	r.Node = in.Text("node")
	r.Force = in.Bool("force")
	r.TakeOver = in.Bool("take-over")
	var removed api.BackupsRemoved
	err = askWithPassphrase(ctx, cli, pathOf(in.Args[0])+"/backups/remove", r, &removed)
	if errdefs.IsNotFound(err) && strings.Contains(err.Error(), "page not found") {
		return errors.New("a manager runs an older version of shoal, which cannot remove backups: upgrade the managers first")
	}
	if err != nil {
		return err
	}
	fmt.Fprintf(cli.Out, "%s: removed backup %s, which freed %s\n", in.Args[0], strings.Join(removed.IDs, ", "), size(removed.Freed))
	if removed.Problem != "" {
		return fmt.Errorf("the removal is not complete: %s", removed.Problem)
	}
	return nil
}
