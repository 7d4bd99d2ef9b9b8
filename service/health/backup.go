package health

import (
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// BackupComplete describes a full backup, or the last one at a target, that has no problem.
const BackupComplete = "complete"

// DescribeBackup says whether a full backup is complete, or what it does not have.
func DescribeBackup(b *api.FullBackup) string {
	if len(b.Missing) > 0 {
		return "incomplete: " + strings.Join(b.Missing, "; ")
	}
	return BackupComplete
}

// DescribeBackupTarget describes the last full backup at a target.
func DescribeBackupTarget(s api.FullBackupStatus, now time.Time) string {
	state, why := BackupTargetState(s, now)
	if why == "" {
		return state
	}
	return state + ": " + why
}

// BackupTargetState returns the state of the last full backup at a target, and the cause if that state is a problem.
func BackupTargetState(s api.FullBackupStatus, now time.Time) (state, why string) {
	problems := ContinuousProblems(s.Continuous, now)
	switch o := s.Outcome; {
	case s.RunID != "":
		return "waiting", ""
	case o == nil:
		return "no backups from this cluster", ""
	case o.Backup == nil:
		return "failed", o.Error
	case o.Damage != "":
		return "damaged", o.Damage
	case o.IsComplete() && len(problems) > 0:
		return "needs attention", problems[0].String()
	case o.IsComplete() && s.IsLate(now):
		return "late", ""
	case o.IsComplete() && o.ReadBackProblem != "":
		return "complete, but cannot be read back", o.ReadBackProblem
	case len(o.Backup.Missing) > 0:
		return "incomplete", strings.Join(o.Backup.Missing, "; ")
	default:
		return BackupComplete, ""
	}
}

// DescribeHistory says which cluster has saved a full backup.
func DescribeHistory(b *api.FullBackup) string {
	if b.History == "" {
		return ""
	}
	facts := []string{b.Manager}
	if !b.RestoredAt.IsZero() {
		facts = append(facts, "restored "+b.RestoredAt.UTC().Format(time.DateOnly))
	}
	if b.Own {
		facts = append(facts, "this cluster")
	}
	return b.History + " (" + strings.Join(facts, ", ") + ")"
}
