package volumeapi

import (
	"fmt"
	"strings"

	"shoal/cluster/store"
	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/service/volumes"
)

// maxSchedules bounds the schedules of one volume. Each has credentials, which every change of the volume stores again.
const maxSchedules = 8

// needsUpgrade returns an error if a node runs a release that cannot do something.
func needsUpgrade(survey *volumes.Survey, nodeID, action string) error {
	if survey.GuardsBackups(nodeID) {
		return nil
	}
	return refuse("node %s runs an older version of shoal, which cannot %s: upgrade it first", survey.NodeName(nodeID), action)
}

// checkSchedule returns an error if a volume cannot get the schedule of a plan, and otherwise says what becomes of
// the schedules that it has.
func checkSchedule(v *store.View, u *volumes.Use, plan *api.BackupPlan) (warnings []string, _ error) {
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
	if n := control.ManagerWithout(v, api.FeatureDataSafety); n != nil {
		return nil, refuse("volume %s already has a schedule to %s, and manager %s runs an older version of shoal, which keeps only one: "+
			"upgrade it first, or end that schedule with %s",
			u.Name, others[0], control.NodeName(v, n.ID), end)
	}
	if len(others) >= maxSchedules {
		return nil, refuse("volume %s already has %d schedules, which is the limit: end one, for example with %s", u.Name, len(others), end)
	}
	return append(warnings, fmt.Sprintf("volume %s is still backed up to %s as well; %s ends a schedule", u.Name, strings.Join(others, " and "), end)), nil
}

// checkConfirmation returns an error if a backup cannot confirm that old backups may be removed.
func checkConfirmation(survey *volumes.Survey, u *volumes.Use, plan *api.BackupPlan) error {
	if b := u.BackupTo(plan); b != nil && !b.EarlierAt.IsZero() && plan.Keep == 0 {
		return control.Invalid("--confirm-prune needs --keep here: the number of backups to keep was reset when volume %s got other data", u.Name)
	}
	return needsUpgrade(survey, u.Home, "record a confirmation")
}

// endSchedules ends the schedules that a change names.
func endSchedules(u *volumes.Use, change api.VolumeChange) error {
	if !change.NoSchedule {
		return nil
	}
	var scheduled []string
	isKnown := change.ScheduleTarget == ""
	for _, b := range u.Backups() {
		isKnown = isKnown || api.SameBackupURL(b.Plan.Target.URL, change.ScheduleTarget)
		if b.Plan.Every > 0 {
			scheduled = append(scheduled, b.Plan.Target.URL)
		}
	}
	if !isKnown && len(scheduled) > 0 {
		return control.Invalid("volume %s has no schedule to that TARGET, only to %s", u.Name, strings.Join(scheduled, " and "))
	}
	u.EndSchedules(change.ScheduleTarget)
	return nil
}
