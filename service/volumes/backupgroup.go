package volumes

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Only the volume for which a backup was requested has the operation. The other members of its group stay free for
// their own requests.

// OtherData returns the other members of a volume's group that can have data of the application. A host path that no
// service writes belongs to the host, and a preview that reads a volume adds nothing to that volume's backups.
func OtherData(u *Use) Group {
	return slices.DeleteFunc(BackupGroupOf(u), func(o *Use) bool {
		belongsToHost := o.IsHostPath() && len(o.Writers) == 0
		return o == u || !o.Created || belongsToHost || o.IsPreviewData() && !u.IsPreviewData()
	})
}

// BeginBackup starts a backup of a volume, and chooses the members of its group that are saved with it.
func (u *Use) BeginBackup(op api.VolumeOperation, now time.Time) {
	op.Kind = api.OperationBackup
	for _, o := range OtherData(u) {
		if op.Backup.Includes(o.Name) || sharesSchedule(o, &op) {
			op.With = append(op.With, o.Name)
		}
	}
	Group{u}.Begin(op, now)
}

// sharesSchedule reports whether a scheduled backup of another member of the group can stand for a volume's own schedule.
func sharesSchedule(u *Use, op *api.VolumeOperation) bool {
	b, plan := u.BackupTo(op.Backup), op.Backup
	if !op.Scheduled || b == nil || b.Plan.Every != plan.Every || b.Plan.Scope != plan.Scope {
		return false
	}
	return plan.Scope != api.ScopeGroup || b.Plan.Keep == plan.Keep && slices.Equal(b.Plan.Exclude, plan.Exclude)
}

// backupReads returns the names of the data that a volume's backup in progress reads, or nil if there is no such backup.
func (u *Use) backupReads() []string {
	if u.Operation == nil || u.Operation.Kind != api.OperationBackup {
		return nil
	}
	return append([]string{u.Name}, u.Operation.With...)
}

// isInOtherBackup reports whether the backup of another member of the group reads an idle volume.
func (u *Use) isInOtherBackup() bool {
	return slices.ContainsFunc(BackupGroupOf(u), func(o *Use) bool { return slices.Contains(o.backupReads(), u.Name) })
}

// awaitsOtherBackup reports whether an earlier backup reads some of the same data as a volume's backup. The commands
// around two backups of a volume must not overlap.
func (u *Use) awaitsOtherBackup() bool {
	reads := u.backupReads()
	for _, o := range BackupGroupOf(u) {
		overlaps := slices.ContainsFunc(o.backupReads(), func(name string) bool { return slices.Contains(reads, name) })
		if overlaps && cmp.Or(o.Operation.Since.Compare(u.Operation.Since), strings.Compare(o.Name, u.Name)) < 0 {
			return true
		}
	}
	return false
}

// whyLeftOut returns the reason why a member cannot be saved with the volume u, or "". The member may be nil.
func (p *planner) whyLeftOut(u, member *Use) string {
	switch {
	case member == nil || member.Home != u.Home || member.State != api.VolumeReady:
		return "it is no longer ready on node " + p.Nodes.Name(u.Home)
	case member.Lost != "":
		return member.Lost
	}
	return p.WhyNoBackup(member)
}

// backupMembers returns the other members of a volume's backup in the form that the job needs, and the names of
// those that cannot be saved.
func (p *planner) backupMembers(u *Use) (all []api.BackupMember, leftOut []string) {
	for _, name := range u.Operation.With {
		member := p.Volume(name)
		if p.whyLeftOut(u, member) != "" {
			leftOut = append(leftOut, name)
			continue
		}
		op := operationOfMember(member, u.Operation)
		all = append(all, api.BackupMember{Volume: Group{member}.jobVolumes()[0], Plan: *p.planForJob(member, op), Scheduled: op.Scheduled})
	}
	return all, leftOut
}

// operationOfMember returns a group's backup as it applies to one of the other members. A member that already has a
// repository at the target keeps its passphrase.
func operationOfMember(member *Use, group *api.VolumeOperation) *api.VolumeOperation {
	op := api.Clone(group)
	op.ConfirmPrune = false
	op.Scheduled = sharesSchedule(member, group)
	known := member.BackupTo(group.Backup)
	if op.Scheduled {
		op.Backup = &known.Plan
		return op
	}
	op.Backup = api.Clone(group.Backup)
	op.Backup.Every = 0
	if known != nil {
		op.Backup.Passphrase = known.Plan.Passphrase
		op.Backup.Spellings = known.Plan.Spellings
	}
	return op
}

// membersBackedUp records the results for the other members of a volume's backup. It returns the results of those that
// were saved, and a warning for each of the others.
func (p *planner) membersBackedUp(u *Use, r result) (saved []api.MemberResult, missing []string) {
	for _, name := range u.Operation.With {
		member := p.Volume(name)
		got := api.MemberResult{Error: cmp.Or(p.whyLeftOut(u, member), noSnapshot)}
		if i := slices.IndexFunc(r.With, func(m api.MemberResult) bool { return m.Name == name }); i >= 0 && member != nil {
			got = r.With[i]
		}
		// If the member has its own schedule, that schedule stays due, and reports its own failure.
		if got.Error != "" {
			missing = append(missing, fmt.Sprintf("volume %s of the same group is not in this backup: %s", name, got.Error))
			continue
		}
		own := r
		own.Warnings = got.Warnings
		own.Repository = &got.Repository
		member.recordAsMember(operationOfMember(member, u.Operation), own, u.Home)
		member.Bytes = got.Snapshot.Bytes
		saved = append(saved, got)
	}
	return saved, missing
}

// skippedInMembers returns a warning for each member of a group that was saved without some of its files.
func skippedInMembers(saved []api.MemberResult) (warnings []string) {
	for _, m := range saved {
		if m.Repository.Incomplete {
			warnings = append(warnings, fmt.Sprintf("volume %s of the same group is incomplete: %s", m.Name, strings.Join(m.Warnings, "; ")))
		}
	}
	return warnings
}

// recordAsMember records a backup that was made with another volume. Unless the backup stands for this volume's own
// schedule, the volume's schedules, number of backups to keep and default target stay as they are.
func (u *Use) recordAsMember(op *api.VolumeOperation, r result, nodeID string) {
	all := u.Backups()
	i := slices.IndexFunc(all, func(b api.VolumeBackup) bool { return b.Plan.SameTarget(op.Backup) })
	if i < 0 {
		plan := *op.Backup
		plan.Keep = 0
		i = len(all)
		all = append(all, api.VolumeBackup{Plan: plan})
	}
	b := &all[i]
	if op.Scheduled {
		*b = recordAfter(*b, op, r, nodeID)
	} else {
		*b = withResult(*b, op.Backup, r, nodeID)
	}
	if b.Plan.Every == 0 { // The credentials may have been rotated.
		b.Plan.Target = op.Backup.Target
		b.Plan.Target.SSHHostKey = r.SSHHostKey
	}
	u.setBackups(all)
}

// emptyVolumeWarning says where the services of an empty volume have their data. It returns "" if the volume has data, or
// if no other data is known.
func emptyVolumeWarning(u *Use, r result, saved []api.MemberResult) string {
	if r.Snapshots[0].Bytes > 0 {
		return ""
	}
	isSaved := func(name string) bool {
		return slices.ContainsFunc(saved, func(m api.MemberResult) bool { return m.Name == name })
	}
	holders := slices.DeleteFunc(slices.Clone(r.DataElsewhere), isSaved)
	for _, o := range OtherData(u) {
		if o.Bytes > 0 && !slices.Contains(holders, o.Name) {
			holders = append(holders, o.Name)
		}
	}
	if len(holders) == 0 {
		return ""
	}
	for i, name := range holders {
		if !isSaved(name) {
			holders[i] += " (not in this backup)"
		}
	}
	return "the volume is empty, and its service has data in volume " + strings.Join(holders, ", ")
}
