package volumeapi

import (
	"fmt"
	"strings"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/backuprules"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/volumes"
)

// checkSchedule returns an error if the backup schedule in a plan cannot be added to a volume. Otherwise it
// returns warnings that say which existing schedules are replaced or kept.
func checkSchedule(u *volumes.Use, plan *api.BackupPlan) (warnings []string, _ error) {
	if plan.Every == 0 {
		return nil, nil
	}
	var others []string
	for _, b := range u.Backups() {
		switch {
		case b.Plan.Every == 0:
		case !b.Plan.SameTarget(plan):
			others = append(others, b.Plan.Target.URL)
		case b.Plan.Every != plan.Every:
			warnings = append(warnings, fmt.Sprintf("this replaces the schedule of volume %s to %s: a target has one schedule", u.Name, b.Plan.Target.URL))
		}
	}
	if len(others) == 0 {
		return warnings, nil
	}
	end := fmt.Sprintf(`"shoal volume backup --every 0 %s %s"`, u.Name, others[0])
	if len(others) >= backuprules.MaxSchedules {
		return nil, refuse("volume %s already has %d schedules, which is the limit: end one, for example with %s", u.Name, len(others), end)
	}
	return append(warnings, fmt.Sprintf("volume %s is still backed up to %s as well; %s ends a schedule", u.Name, strings.Join(others, " and "), end)), nil
}

// checkConfirmation returns an error if --confirm-prune, which allows the removal of old backups, cannot be
// used for this backup.
func checkConfirmation(survey *volumes.Survey, u *volumes.Use, plan *api.BackupPlan) error {
	if b := u.BackupTo(plan); b != nil && !b.EarlierAt.IsZero() && plan.Keep == 0 {
		return control.Invalid("--confirm-prune needs --keep here: the number of backups to keep was reset when volume %s got other data", u.Name)
	}
	return nil
}

// endSchedules removes the backup schedules that a volume update asks to remove.
func endSchedules(u *volumes.Use, change api.VolumeChange) error {
	if !change.NoSchedule {
		return nil
	}
	scheduled := u.ScheduledTo()
	isKnown := change.ScheduleTarget == ""
	for _, b := range u.Backups() {
		isKnown = isKnown || api.SameBackupURL(b.Plan.Target.URL, change.ScheduleTarget)
	}
	if !isKnown && len(scheduled) > 0 {
		return control.Invalid("volume %s has no schedule to that TARGET, only to %s", u.Name, strings.Join(scheduled, " and "))
	}
	u.EndSchedules(change.ScheduleTarget)
	return nil
}
