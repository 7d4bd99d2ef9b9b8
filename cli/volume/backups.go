package volume

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	dockerclient "github.com/docker/docker/client"

	"github.com/shoal-cluster/shoal/cli/command"
	"github.com/shoal-cluster/shoal/cli/flags"
	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
	"github.com/shoal-cluster/shoal/service/health"
)

func listFlags() flags.Set {
	return command.BackupTargetFlags(
		flags.Text("node", "", "Node that reads the backup target (defaults to the volume's home node, plus every node that has "+
			"backups in a local directory)"),
		flags.Bool("local", "", "Read the TARGET directly from this machine, without a cluster (default if no manager responds)"),
		flags.Text("format", "", format.Usage),
		command.NoTruncFlag(),
		flags.Bool("quiet", "q", "Only display IDs"),
	)
}

func removeBackupFlags() flags.Set {
	return command.BackupTargetFlags(
		flags.List("backup", "", "ID of a backup to remove"),
		flags.Text("node", "", "Node that removes the backups (defaults to the node that stores them)"),
		flags.Bool("force", "f", "Allow removing the last intact backup at the target"),
		takeOverFlag(),
	)
}

func runBackups(ctx context.Context, cli *command.CLI, in command.Input) error {
	switch {
	case in.Bool("local") && len(in.Args) < 2:
		return errors.New("--local requires a TARGET argument after the volume name")
	case in.Bool("local") && in.Changed("node"):
		return errors.New("--local and --node cannot be combined: the backup target is read either by this machine or by that node")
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
	if err := cli.PrintTable(backupTable(all), command.ListFormat(in, "{{.ID}}")); err != nil {
		return err
	}
	if n := len(all); n > 0 && len(all[n-1].Without) > 0 {
		cli.Warnf("the latest backup is incomplete: it was made without %s.", strings.Join(all[n-1].Without, ", "))
	}
	for _, note := range notes {
		fmt.Fprintln(cli.Err, note)
	}
	if i := slices.IndexFunc(all, func(s api.VolumeSnapshot) bool { return s.Shrunk != "" }); i >= 0 {
		fmt.Fprintf(cli.Err, "Note: %s, so the earlier backup is not pruned yet.\n", all[i].Shrunk)
	}
	return nil
}

// findBackups lists the backups at a target. The notes name other places that have backups of the volume.
func findBackups(ctx context.Context, cli *command.CLI, name string, r api.BackupRequest, local bool) (all []api.VolumeSnapshot, notes []string, err error) {
	if !local {
		all, err = cli.Cluster().VolumeBackups(ctx, name, r)
		// If the cluster does not know the volume, there are no other backup locations to report.
		if err == nil && r.Node == "" {
			if s, err := cli.Cluster().Volume(ctx, name, endpoint.VolumeParams{}); err == nil {
				notes = unlistedBackups(s, r.Target.URL, all)
			}
		}
		if err == nil || r.Target.URL == "" || r.Node != "" || !hasNoManager(err) {
			return all, notes, err
		}
		command.PrintWarning(cli.Err, "No manager is responding, so the backup target is read directly from this machine.")
	}
	all, err = listLocally(ctx, name, r.BackupPlan)
	return all, nil, err
}

func hasNoManager(err error) bool {
	return dockerclient.IsErrConnectionFailed(err) || api.ReasonOf(err).Code == api.ReasonNotManager
}

// unlistedBackups returns notes about the nodes and backup targets that have backups of a volume that are not
// in the parameter "listed". That parameter holds the backups found at the target with the given URL, or at
// the default target if url is empty.
func unlistedBackups(s api.VolumeStatus, url string, listed []api.VolumeSnapshot) (notes []string) {
	for i, b := range s.Backups {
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
			why := "which does not list any backups now: use --node " + l.Node + " to see why"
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
		Headers: map[string]string{"ID": "ID", "Time": "TIME", "Size": "SIZE", "Files": "FILES", "Added": "ADDED", "Node": "NODE", "History": "HISTORY"},
		Default: "{{.ID}}\t{{.Time}}\t{{.Size}}\t{{.Files}}\t{{.Added}}",
	}
	if slices.ContainsFunc(all, func(s api.VolumeSnapshot) bool { return len(s.Nodes) > 0 }) {
		t.Default += "\t{{.Node}}"
	}
	if slices.ContainsFunc(all, func(s api.VolumeSnapshot) bool { return s.OtherHistory }) {
		t.Default += "\t{{.History}}"
	}
	for _, s := range all {
		at := health.TimeToCopy(s.ID, s.At)
		row := format.Row{"ID": s.ID, "Time": utc(at), "Size": size(s.Bytes), "Files": s.Files, "Added": size(s.Added), "Node": strings.Join(s.Nodes, ",")}
		row["History"] = s.History
		if s.OtherHistory {
			row["History"] = s.History + " (another cluster)"
		}
		intact := func(value any) any { return format.If(!s.At.IsZero(), value) }
		row["Raw"] = format.Raw{"CreatedAt": format.Timestamp(at), "SizeBytes": intact(s.Bytes), "Files": intact(s.Files), "AddedBytes": intact(s.Added)}
		if s.At.IsZero() {
			row["Time"] = "damaged"
		}
		t.Rows = append(t.Rows, row)
	}
	return t
}

func runBackupRemove(ctx context.Context, cli *command.CLI, in command.Input) error {
	// The daemon would report an unknown endpoint for these names.
	if name := in.Args[0]; name == "" || strings.Contains(name, "/") {
		return fmt.Errorf("invalid volume name %q: it must not be empty or contain a slash", name)
	}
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
	removed, err := cli.Cluster().RemoveVolumeBackups(ctx, in.Args[0], r)
	if err != nil {
		return err
	}
	fmt.Fprintf(cli.Out, "%s: removed backup %s, which freed %s\n", in.Args[0], strings.Join(removed.IDs, ", "), size(removed.Freed))
	if removed.Problem != "" {
		return fmt.Errorf("the backups were not completely removed: %s", removed.Problem)
	}
	return nil
}
