package volume

import (
	"context"
	"fmt"
	"slices"

	"go.uber.org/zap"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/task/volume/backup"
	"github.com/shoal-cluster/shoal/task/volume/target"
)

// backupMember is one volume or host path of a running backup job.
type backupMember struct {
	api.JobVolume
	// job describes the backup as if it were of this member only.
	job api.VolumeJob
	// requester is the volume whose number of backups to keep applies to the new snapshot.
	requester  string
	source     backupSource
	repository *backup.Repository
	old        *retention
	commands   []backupCommands

	saved    backup.Snapshot
	stats    backup.Stats
	warnings []string
	err      error
}

// membersOf returns the job's own volume, followed by the other members of its group.
func membersOf(job api.VolumeJob) []*backupMember {
	all := []*backupMember{{JobVolume: job.Volumes[0], job: job, requester: job.Volumes[0].Name}}
	for _, with := range job.With {
		m := &backupMember{JobVolume: with.Volume, job: job, requester: job.Volumes[0].Name}
		m.job.Volumes = []api.JobVolume{with.Volume}
		m.job.Backup = &with.Plan
		m.job.ConfirmPrune = false // The user has confirmed it only for the named volume.
		m.job.Pause = !settingsOf(with.Volume).NoPause
		if with.Scheduled {
			m.requester = m.Name
		}
		all = append(all, m)
	}
	return all
}

// withoutFailed returns the members that have no error so far.
func withoutFailed(all []*backupMember) []*backupMember {
	return slices.DeleteFunc(slices.Clone(all), func(m *backupMember) bool { return m.err != nil })
}

// backUp backs up a volume and the other members of its group. Only a failure of the job's own volume fails the job.
// Old backups are removed only after the new backup is complete and, if requested, verified. The exception is a backup
// target that has no space for the new backup.
func (a *Agent) backUp(ctx context.Context, job api.VolumeJob, capture *groupCapture) (r api.JobResult, err error) {
	store, err := a.openTarget(ctx, job)
	if err != nil {
		return r, err
	}
	defer store.Close()
	ctx = target.WithLimit(ctx, int64(job.Limit))
	members := membersOf(job)
	own := members[0]
	var requesters []string
	wanted := slices.Clone(job.Without)
	for _, m := range members {
		requesters = append(requesters, m.requester)
		wanted = append(wanted, m.Name)
	}
	for _, m := range members {
		m.err = a.prepareBackup(ctx, m, store, requesters)
		if own.err != nil {
			return r, own.err
		}
		if m.err != nil && capture.point != "" {
			return r, fmt.Errorf("volume %s: %w", m.Name, m.err)
		}
	}
	capture.wanted = wanted
	capture.groups = job.Groups
	capture.jointPause = job.JointPause
	a.runWithBackupCommands(ctx, withoutFailed(members), func() { capture.save(ctx, withoutFailed(members)) })
	if own.err == nil && len(wanted) > 1 {
		shareHolds(ctx, withoutFailed(members), lastSharedSnapshots(ctx, members, job.Without))
	}
	for _, m := range withoutFailed(members) {
		if own.err == nil {
			m.err = a.finishBackup(ctx, m)
		}
	}
	if own.err != nil {
		return r, own.err
	}
	for _, m := range members[1:] {
		r.With = append(r.With, m.result())
	}
	if own.saved.Bytes == 0 {
		if r.DataElsewhere, err = a.dataElsewhere(ctx, own.JobVolume); err != nil {
			a.Log.Warn("cannot look for data outside an empty volume", zap.String("volume", own.Name), zap.Error(err))
		}
	}
	r.Warnings = own.warnings
	r.Repository = &own.old.report
	r.Snapshots = []api.VolumeSnapshot{own.result().Snapshot}
	r.Age = capture.read.age()
	for _, m := range members {
		r.Paused = max(r.Paused, m.stats.Pause)
	}
	r.SSHHostKey = store.HostKey()
	return r, nil
}

// prepareBackup finds the data and the commands of a member, and opens its repository.
func (a *Agent) prepareBackup(ctx context.Context, m *backupMember, store *target.Target, requesters []string) (err error) {
	// A mount that hangs would block all members.
	if err := a.Disks.Mounts.Check(hostPathsOf(m.job)...); err != nil {
		return err
	}
	if m.source, err = a.backupSourceOf(ctx, m.JobVolume); err != nil {
		return err
	}
	if err := checkOutside(m.job.Backup, m.Name, m.source); err != nil {
		return err
	}
	if m.repository, err = a.openRepository(ctx, store, m.job, m.Name, requesters); err != nil {
		return err
	}
	if m.commands, err = a.commands(ctx, m.Name); err != nil {
		return err
	}
	m.old = newRetention(m.repository, m.job)
	if m.Labels[api.BeforeBackupLabel] != "" && len(m.commands) == 0 {
		m.old.keep = 0
		m.warnings = append(m.warnings, "no task is running, so the backup does not include the output of "+api.BeforeBackupLabel+
			", and no older backup was removed")
	}
	return nil
}

// lastSharedSnapshots returns, for each member that was not saved, a snapshot of the last moment at which it was saved with
// the job's own volume. Incomplete backups must not push out the last backup from which the whole group can be restored.
func lastSharedSnapshots(ctx context.Context, members []*backupMember, leftOut []string) (found []backup.Snapshot) {
	own := members[0]
	search := func(repository *backup.Repository, partner string) (isListed bool) {
		if repository == nil {
			return false
		}
		list, err := repository.List(ctx)
		if s, ok := list.LastWith(partner); ok {
			found = append(found, s)
		}
		return err == nil
	}
	for _, m := range members[1:] {
		// The member's repository is asked first, because the other snapshots also name a member whose upload has failed.
		if m.err != nil && !search(m.repository, own.Name) {
			search(own.repository, m.Name)
		}
	}
	for _, name := range leftOut {
		search(own.repository, name)
	}
	return found
}

// shareHolds makes each member keep its snapshots of the moments in held, and of the moments that another member holds
// because it has shrunk.
func shareHolds(ctx context.Context, members []*backupMember, held []backup.Snapshot) {
	for _, m := range members {
		// If the listing fails, so does the pruning of this member, which reports the error.
		if list, err := m.repository.List(ctx); err == nil && !m.old.confirm && !m.old.mayShrink {
			held = append(held, list.Held...)
		}
	}
	for _, m := range members {
		m.old.repository = m.repository.HoldingWith(held)
	}
}

// finishBackup verifies the new snapshot of a member, and removes old snapshots.
func (a *Agent) finishBackup(ctx context.Context, m *backupMember) error {
	problems := slices.Concat(m.source.skipped, m.stats.Warnings)
	for _, problem := range problems {
		a.Log.Warn("problem during a backup", zap.String("volume", m.Name), zap.String("what", problem))
	}
	m.warnings = append(m.warnings, problems[:min(len(problems), maxNamedFiles)]...)
	plan := m.job.Backup
	if plan.Verify {
		if _, _, err := m.repository.Verify(ctx, m.saved.ID, backup.ReadOptions{}); err != nil {
			return fmt.Errorf("verify backup %s: %w", m.saved.ID, err)
		}
	}
	m.old.apply(ctx)
	if problem := m.old.report.PruneProblem; problem != "" {
		a.Log.Warn("cannot remove old backups", zap.String("volume", m.Name), zap.String("error", problem))
	}
	if plan.IsDirectory() {
		m.old.report.Storage = storageOf(plan.Target.URL, m.source.dir)
	}
	m.old.report.Origin = m.saved.Labels[backup.OriginLabel]
	m.old.report.Emptied = m.saved.Labels[backup.EmptiedLabel]
	m.old.report.Incomplete = len(m.stats.Skipped)+len(m.source.skipped) > 0
	m.warnings = append(m.warnings, m.old.warnings...)
	return nil
}

func (m *backupMember) result() api.MemberResult {
	if m.err != nil {
		return api.MemberResult{Name: m.Name, Error: m.err.Error(), Repository: api.RepositoryReport{Full: backup.MayBeFull(m.err)}}
	}
	return api.MemberResult{Name: m.Name, Snapshot: backup.Listing{}.Describe(m.saved), Repository: m.old.report, Warnings: m.warnings}
}
