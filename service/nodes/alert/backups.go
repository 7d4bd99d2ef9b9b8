package alert

import (
	"cmp"
	"slices"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/health"
)

// These alert kinds are separate from kindBackup, so that a long-running backup alert does not hide a new
// backup problem of another kind.
const (
	kindBackupIncomplete = "backup-incomplete"
	kindBackupDamaged    = "backup-damaged"
	kindBackupPrune      = "backup-prune"
	kindBackupShrunk     = "backup-shrunk"
)

// backupConditions returns the alert conditions for a volume's backups. It returns at most one condition of each
// kind, even if several backup targets are affected.
func (f facts) backupConditions(v api.VolumeStatus) (all []condition) {
	for _, b := range v.BackupsInUse(f.now) {
		add := func(kind, summary, reason string) {
			all = withTarget(all, alert(kind, v.Name, summary, reason, "volume inspect --pretty "+v.Name), b.Target)
		}
		name := "volume " + v.Name
		if len(v.Backups) > 1 {
			name += " to " + b.Target
		}
		switch {
		case b.Problem != "":
			add(kindBackup, "the backup of "+name+" is failing", b.Problem)
		case b.Overdue(f.now) && b.At.IsZero():
			add(kindBackup, "the backup of "+name+" is overdue", "all backups of the volume were removed")
		case b.Overdue(f.now):
			add(kindBackup, "the backup of "+name+" is overdue", "the last backup was made at "+b.At.UTC().Format(timeFormat))
		}
		if b.Incomplete && b.Every > 0 { // For a manual backup without a schedule, the backup command has already shown this warning.
			add(kindBackupIncomplete, "the backup of "+name+" is incomplete: some files or volumes were skipped", b.Warning)
		}
		if b.Shrunk != "" {
			add(kindBackupShrunk, "volume "+v.Name+" may have lost data, so its old backups are kept", b.Shrunk)
		}
		if b.PruneProblem != "" {
			add(kindBackupPrune, "old backups of "+name+" cannot be removed", b.PruneProblem)
		}
	}
	return all
}

// withTarget adds an alert about one backup target. If another target already has an alert of the same kind,
// the two alerts are merged, and the alert's Occasion field changes so that receivers are notified again. A
// target that has been failing for days therefore does not hide a new failure.
func withTarget(all []condition, a api.Alert, target string) []condition {
	i := slices.IndexFunc(all, func(c condition) bool { return c.Kind == a.Kind })
	if i < 0 {
		return append(all, condition{Alert: a})
	}
	joined := &all[i]
	joined.Occasion += target + ";"
	joined.Reason += "; " + a.Reason
	if joined.Summary != a.Summary {
		joined.Summary += "; " + a.Summary
	}
	return all
}

// fullBackupConditions returns the alert conditions for a target of full backups. Without a schedule, the command has
// shown the result already.
func (f facts) fullBackupConditions(s api.FullBackupStatus) (all []condition) {
	if s.Every == 0 {
		return nil
	}
	add := func(kind, summary, reason string) {
		all = append(all, condition{Alert: alert(kind, s.Target, summary, reason, "backup ls")})
	}
	name, o := "the backup to "+s.Target, cmp.Or(s.Outcome, &api.FullBackupOutcome{})
	switch {
	case o.Error != "":
		add(kindBackup, name+" is failing", o.Error)
	case s.IsLate(f.now) && s.CompleteAt.IsZero():
		add(kindBackup, name+" is overdue", "no backup was complete yet")
	case s.IsLate(f.now):
		add(kindBackup, name+" is overdue", "the last complete backup was made at "+s.CompleteAt.UTC().Format(timeFormat))
	}
	if o.Backup != nil && !o.IsComplete() {
		add(kindBackupIncomplete, name+" is incomplete", strings.Join(o.Backup.Missing, "; "))
	}
	if o.Damage != "" {
		add(kindBackupDamaged, "the backups at "+s.Target+" have damaged data", o.Damage)
	} else if o.ReadBackProblem != "" {
		add(kindBackupDamaged, "the backups at "+s.Target+" cannot be read back", o.ReadBackProblem)
	}
	if len(o.Shrunk) > 0 {
		add(kindBackupShrunk, "volumes may have lost data, so an old backup is kept at "+s.Target, "far smaller: "+strings.Join(o.Shrunk, ", "))
	}
	if o.PruneProblem != "" {
		add(kindBackupPrune, "old backups at "+s.Target+" cannot be removed", o.PruneProblem)
	}
	return append(all, f.continuousConditions(s)...)
}

// continuousConditions returns the alert conditions for the continuous backup at a target. Each has its own name, so that
// neither a failing schedule nor the gap of another application hides it.
func (f facts) continuousConditions(s api.FullBackupStatus) (all []condition) {
	for _, p := range health.ContinuousProblems(s.Continuous, f.now) {
		c := condition{lingers: p.IsBrief}
		about := "problem"
		switch {
		case p.IsStale:
			about = "not running"
			c.grace = api.ContinuousStatusEvery // A new leader needs a moment to continue the backup.
		case p.Gap != nil && len(p.Gap.Volumes) > 0:
			about = "gap of " + p.Gap.Volumes[0]
			c.stacks = p.Gap.Stacks
		case p.Gap != nil:
			about = "gap"
		}
		c.Alert = alert(kindBackup, s.Target+" (continuous, "+about+")", "the continuous backup to "+s.Target+" "+p.State, p.Why, "backup ls")
		all = append(all, c)
	}
	return all
}
