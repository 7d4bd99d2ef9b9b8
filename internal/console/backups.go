package console

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/endpoint"
	"github.com/shoal-cluster/shoal/cluster/lib/notify"
	"github.com/shoal-cluster/shoal/service/health"
)

func backupArea() area {
	return area{
		pages: map[string]page{"/backups": {template: "backups", title: "Backups", section: "volumes", load: backupTargets}},
		actions: map[string]action{
			"back-up-all": {
				needs: needsAdmin, label: "Back up", command: "backup save --all {target}", run: backUpAll, style: primary,
				title: "Back up everything?", plan: planFullBackup,
			},
			"end-full-backups": {
				needs: needsAdmin, label: "Remove schedule", command: "backup save --all --every 0 {target}", run: endFullBackups,
				title: "Stop the backups to {target}?", ask: "A backup in progress is canceled. The existing backups are kept.",
			},
			"list-full-backups": {
				needs: needsAdmin, label: "List backups", command: "backup ls {target}", run: listFullBackups, showsResult: true,
				title: "List the backups at {target}", plan: planTargetAccess,
			},
			"restore-stack": {
				needs: needsAdmin, label: "Restore", command: "backup restore --stack {stack} {target}", run: restoreStack, showsResult: true,
				title: "Restore {stack} from a backup?", plan: planStackRestore,
			},
		},
	}
}

// backupTargetRow is a target of full backups prepared for display.
type backupTargetRow struct {
	api.FullBackupStatus
	State    string
	Problems []string
	// Timeline is nil unless the target has a continuous backup.
	Timeline *timeline
}

func backupTargets(v *visit) (any, error) {
	if err := v.require(needsAdmin); err != nil {
		return nil, err
	}
	all, err := v.cluster.FullBackupTargets(v.Context())
	var rows []backupTargetRow
	for _, s := range all {
		state, why := health.BackupTargetState(s, time.Now())
		row := backupTargetRow{FullBackupStatus: s, State: cmp.Or(s.Progress.Step, state)}
		if why != "" {
			row.Problems = []string{why}
		}
		if o := s.Outcome; o != nil {
			row.Problems = append(row.Problems, o.Warnings...)
			if o.PruneProblem != "" {
				row.Problems = append(row.Problems, "old backups were not removed: "+o.PruneProblem)
			}
		}
		if s.Continuous != nil {
			row.Timeline = newTimeline(s.Continuous, time.Now())
		}
		rows = append(rows, row)
	}
	return rows, err
}

func planTargetAccess(_ *visit, c *confirmation) error {
	c.Inputs = targetInputs(c.Fields.Get("target"))
	return nil
}

func planFullBackup(_ *visit, c *confirmation) error {
	describeNewBackup(c)
	c.Effects = append(c.Effects, "It has the cluster's state, the built images and all data. The target's retention then removes old backups.")
	return nil
}

// readAt reads the field that stands for --at, which may be empty.
func readAt(text string) (at time.Time, id string, _ error) {
	if strings.TrimSpace(text) == "" {
		return at, "", nil
	}
	return health.ParseAt(text, time.Now())
}

func planStackRestore(v *visit, c *confirmation) error {
	stack, source := c.Fields.Get("stack"), "the latest backup or moment"
	at, id, err := readAt(c.Fields.Get("at"))
	switch {
	case err != nil:
		return err
	case health.IsMomentID(id):
		source = "moment " + id
	case id != "":
		source = "backup " + id
	case !at.IsZero():
		source = "the last backup or moment up to " + at.Format(time.DateTime) + " UTC"
	}
	c.Command += flagsOf(c.Fields, "at", "as")
	if name := strings.TrimSpace(c.Fields.Get("as")); name != "" {
		c.Effects = []string{"Stack " + name + " is created from " + source + ", as an isolated copy. Stack " + stack + " does not change."}
		return planTargetAccess(v, c)
	}
	c.Command += " --force"
	c.Button.style = danger
	c.Effects = []string{
		"The services and all data of " + stack + " are replaced with " + source + ". The current data is kept under other names.",
		"The stack stops after the download, and starts with the restored data.",
	}
	rows, err := v.volumeRows(func(s api.VolumeStatus) bool { return s.Stack == strings.TrimSpace(stack) })
	for _, row := range rows {
		c.Effects = append(c.Effects, "Volume "+row.Name+" is replaced if the backup has it.")
	}
	return cmp.Or(err, planTargetAccess(v, c))
}

func (o *operation) fullBackupAccess() api.FullBackupAccess {
	r := o.backupRequest()
	return api.FullBackupAccess{Target: r.Target, Passphrase: r.Passphrase}
}

func backUpAll(ctx context.Context, o *operation) error {
	if o.field("passphrase") != o.field("repeated") {
		return errors.New("the two passphrases differ")
	}
	every, err := o.durationField("every")
	if err != nil {
		return err
	}
	_, err = o.Cluster.SaveFullBackup(ctx, api.FullBackupRequest{FullBackupAccess: o.fullBackupAccess(), Every: every})
	return o.report("Started. The list of targets shows the progress and the result.", err)
}

func endFullBackups(ctx context.Context, o *operation) error {
	return o.report("The schedule was removed.", o.Cluster.StopFullBackups(ctx, endpoint.StopBackups{Target: o.field("target")}))
}

func listFullBackups(ctx context.Context, o *operation) error {
	all, err := o.Cluster.FullBackups(ctx, o.fullBackupAccess())
	for _, b := range slices.Backward(all) {
		o.print(fmt.Sprintf("%s of %s UTC, %s, history %s, stacks: %s; %s", b.ID, health.TimeToCopy(b.ID, b.At).Format(time.DateTime),
			size(float64(b.Bytes)), health.DescribeHistory(&b), cmp.Or(strings.Join(b.Stacks, ", "), "none"), health.DescribeBackup(&b)))
		if b.Timeline != nil {
			for _, e := range slices.Backward(health.TimelineEntries(*b.Timeline)) {
				o.print("  " + e.Time() + " UTC: " + e.Event)
			}
		}
	}
	if len(all) == 0 {
		return o.report("The target has no finished backup.", err)
	}
	return err
}

// restoreWait limits how long the browser waits for a restore, which may take hours.
const restoreWait = 20 * time.Second

func restoreStack(ctx context.Context, o *operation) error {
	at, id, err := readAt(o.field("at"))
	if err != nil {
		return err
	}
	status, err := o.Cluster.StartRestore(ctx, api.RestoreRequest{
		FullBackupAccess: o.fullBackupAccess(),
		Backup:           id,
		At:               at,
		Stack:            o.field("stack"),
		As:               o.field("as"),
		Force:            o.field("as") == "",
	})
	if err != nil {
		return err
	}
	o.print("Restoring " + health.NameBackup(status.Backup, status.SavedAt) + ".")
	for _, v := range status.Volumes {
		o.print("Volume " + v.Name + " gets the writes until " + health.TimeToCopy(status.Backup, v.At).Format(time.DateTime) + " UTC.")
	}
	for began := time.Now(); status.Phase != api.RestoreEnded; {
		if time.Since(began) > restoreWait || !notify.Sleep(ctx, time.Second/4) {
			return o.report("The restore continues in the background. The stack's page shows the result.", nil)
		}
		if status, err = o.Cluster.RestoreStatus(ctx, status.ID); err != nil {
			return err
		}
	}
	for _, note := range status.Notes {
		o.print("Note: " + note)
	}
	if len(status.Problems) > 0 {
		return errors.New("the restore is incomplete: " + strings.Join(status.Problems, "; "))
	}
	return o.report("Stack "+status.Stack+" is restored, and up.", nil)
}
