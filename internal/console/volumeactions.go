package console

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/url"
	"strconv"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/secret"
)

func volumeActions() map[string]action {
	return map[string]action{
		"back-up": {needs: needsAdmin, label: "Back up now", command: "volume backup {volume}", run: backUpVolume, style: primary},
		"back-up-to": {
			needs: needsAdmin, label: "Back up", command: "volume backup {volume} {target}", run: backUpVolume, style: primary,
			title: "Back up {volume}?", plan: planBackup,
		},
		"end-backups": {
			needs: needsAdmin, label: "Remove schedule", command: "volume backup --every 0 {volume} {target}", run: endBackups,
			title: "Stop backing up {volume}?", ask: "No more backups are made to {target}. The existing backups are kept.",
		},
		"remove-backup": {
			needs: needsAdmin, label: "Remove", command: "volume backup-rm --backup {backup} {volume}", run: removeBackup,
			style: danger, title: "Remove backup {backup} of {volume}?", ask: "The backup is deleted permanently.",
		},
		"restore-volume": {
			needs: needsAdmin, label: "Restore", command: "volume restore {volume}", run: restoreVolume,
			title: "Restore {volume} from a backup?", plan: planRestore,
		},
		"move-volume": {
			needs: "update node", label: "Move", command: "volume move {volume} {node}", run: moveVolume,
			title: "Move {volume} to {node}?", plan: planMove,
		},
		"fail-over": {
			needs: needsAdmin, label: "Fail over", command: "volume failover {volume} {node}", run: failOverVolume, style: danger,
			title: "Fail over {volume} to {node}?", plan: planFailover,
		},
		"replicate-volume": {
			needs: needsAdmin, label: "Apply", run: replicateVolume, title: "Change the replication of {volume}?", plan: planReplication,
			command: "volume update --label-add shoal.copies={copies} {volume}",
		},
		"cancel-volume": {
			needs: "update node", label: "Cancel the operation", command: "volume cancel {volume}", run: cancelVolumeOperation,
		},
		"confirm-volume": {
			needs: needsAdmin, label: "Accept the current data", command: "volume confirm {volume}", run: confirmVolume, style: danger,
			title: "Accept the current data of {volume}?",
			ask: "Tasks continue with the data on the home node, even if there is none, and it overwrites the volume replicas. " +
				"If data was lost, fail over or restore a backup instead.",
		},
		"remove-volume": {
			needs: needsAdmin, label: "Remove", command: "volume rm {volume}", run: removeVolume, style: danger, next: "volumes",
			title: "Remove {volume}?",
			ask: "The data and all volume replicas go to the trash, where you can recover or delete them. " +
				"Backups and the files of a host path are kept.",
		},
		"undelete": {
			needs: needsAdmin, label: "Recover", command: "volume undelete --to {volume} {entry}", run: undeleteVolume,
			title: "Recover the data of {volume}?", plan: planUndelete,
		},
		"purge": {
			needs: needsAdmin, label: "Delete", command: "volume rm {entry}", run: purgeTrashEntry, style: danger,
			title: "Delete {entry}?", ask: "The data is deleted permanently.",
		},
	}
}

// followVolume reports that an operation has started, and opens the page that shows its progress.
func (o *operation) followVolume(started api.Started, err error) error {
	if err != nil {
		return err
	}
	o.print("Started. The volume's page shows the progress and the result.")
	for _, warning := range started.Warnings {
		o.print("Warning: " + warning)
	}
	o.next = "volumes/" + url.PathEscape(cmp.Or(o.field("to"), o.field("volume")))
	return nil
}

// backupRequest reads the target and its credentials. Without a target, the cluster uses the volume's default target.
func (o *operation) backupRequest() (r api.BackupRequest) {
	r.Passphrase = secret.New(o.field("passphrase"))
	r.Target = api.BackupTarget{
		URL: o.field("target"), SSHHostKey: o.field("ssh-host-key"), S3Endpoint: o.field("s3-endpoint"),
		S3Region: o.field("s3-region"), S3AccessKey: o.field("s3-access-key"), S3SecretKey: secret.New(o.field("s3-secret-key")),
	}
	if key := strings.TrimSpace(o.multilineField("ssh-key")); key != "" {
		r.Target.SSHKey = secret.New(key + "\n")
	}
	return r
}

func backUpVolume(ctx context.Context, o *operation) (err error) {
	r := o.backupRequest()
	if o.field("passphrase") != o.field("repeated") {
		return errors.New("the two passphrases differ")
	}
	if r.Every, err = o.durationField("every"); err != nil {
		return err
	}
	if keep := o.field("keep"); keep != "" {
		r.Keep, err = strconv.Atoi(keep)
		if err != nil || r.Keep < 1 {
			return fmt.Errorf("keep %q: must be the number of backups to keep, 1 or more", keep)
		}
	}
	return o.followVolume(o.Cluster.BackUpVolume(ctx, o.field("volume"), r))
}

func endBackups(ctx context.Context, o *operation) error {
	change := api.VolumeChange{NoSchedule: true, ScheduleTarget: o.form.Get("target")}
	return o.report("The schedule was removed.", o.Cluster.UpdateVolume(ctx, o.field("volume"), change))
}

func removeBackup(ctx context.Context, o *operation) error {
	removed, err := o.Cluster.RemoveVolumeBackups(ctx, o.field("volume"), api.BackupRequest{Remove: []string{o.field("backup")}})
	if removed.Problem != "" {
		return errors.New("the backup was not completely removed: " + removed.Problem)
	}
	return o.report("Removed the backup, which freed "+size(float64(removed.Freed))+".", err)
}

func restoreVolume(ctx context.Context, o *operation) error {
	r := o.backupRequest()
	r.Source = o.field("volume")
	r.Snapshot = o.field("backup")
	to, force := o.destinationVolume()
	r.Force = force
	r.With = strings.Fields(o.field("with"))
	if o.form.Has("only") {
		r.Scope = api.ScopeVolume
	}
	return o.followVolume(o.Cluster.RestoreVolume(ctx, to, r))
}

func undeleteVolume(ctx context.Context, o *operation) error {
	to, force := o.destinationVolume()
	return o.followVolume(o.Cluster.UndeleteVolume(ctx, o.field("entry"), api.Undelete{To: to, Force: force}))
}

// destinationVolume returns the volume that gets restored data. Its data may be replaced only if the confirmation
// page has said so about this volume, and the user has not asked for a new volume instead.
func (o *operation) destinationVolume() (name string, replace bool) {
	name = cmp.Or(o.field("to"), o.field("volume"))
	return name, o.field("to") == "" && name == o.field(replacesField)
}

func moveVolume(ctx context.Context, o *operation) error {
	move := api.VolumeMove{Names: []string{o.field("volume")}, Node: o.node(), All: o.form.Has("all")}
	return o.followVolume(o.Cluster.MoveVolume(ctx, move))
}

func failOverVolume(ctx context.Context, o *operation) error {
	move := api.VolumeMove{Names: []string{o.field("volume")}, Node: o.node(), Force: o.form.Has("force")}
	return o.followVolume(o.Cluster.FailOverVolume(ctx, move))
}

func replicationLabels(form url.Values) map[string]string {
	labels := map[string]string{api.CopiesLabel: form.Get("copies")}
	if every := form.Get("every"); every != "" { // A highly available volume has no interval.
		labels[api.CopyEveryLabel] = every
	}
	return labels
}

func replicateVolume(ctx context.Context, o *operation) error {
	change := api.VolumeChange{AddLabels: replicationLabels(o.form)}
	return o.report(o.field("volume"), o.Cluster.UpdateVolume(ctx, o.field("volume"), change))
}

func cancelVolumeOperation(ctx context.Context, o *operation) error {
	return o.report(o.field("volume"), o.Cluster.CancelVolumeOperation(ctx, o.field("volume")))
}

func confirmVolume(ctx context.Context, o *operation) error {
	return o.report(o.field("volume"), o.Cluster.ConfirmVolume(ctx, o.field("volume")))
}

func removeVolume(ctx context.Context, o *operation) error {
	err := o.Cluster.RemoveVolume(ctx, o.field("volume"), endpoint.RemoveVolumeParams{})
	return o.report("The volume stays in the list until the nodes have moved its data to the trash.", err)
}

func purgeTrashEntry(ctx context.Context, o *operation) error {
	return o.report(o.field("entry"), o.Cluster.RemoveFromTrash(ctx, o.field("entry")))
}
