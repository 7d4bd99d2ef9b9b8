package volumes

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"shoal/internal/api"
)

// backupRetry is the first wait after a scheduled backup that failed, and backupRetryMax the last: each
// attempt may pause the service.
const backupRetry, backupRetryMax = 15 * time.Minute, 2 * time.Hour

// noSnapshot is for an answer that no node should give, and that must not crash each leader in turn.
const noSnapshot = "the node did not name the backup: look into its log"

// backUp begins the backups that a volume's plan asks for, and has its home make them.
func (p *planner) backUp(u *Use) {
	if u.Operation == nil {
		u.noteLocations()
		p.schedule(u)
		return // the job begins when the operation is stored
	}
	op := u.Operation
	if !p.Up(u.Home) {
		Group{u}.Fail(p.Away(u.Home), p.now)
		return
	}
	if u.Lost == api.VolumeRolledBack { // the home itself notices other losses
		Group{u}.Fail(api.VolumeMissing(u.Name, p.NodeName(u.Home), u.Lost), p.now)
		return
	}
	r, done := p.do(work{key: key(op.ID, string(op.Phase)), nodeID: u.Home, patience: longPatience, routine: op.Scheduled, job: api.VolumeJob{
		Kind: api.JobBackup, Volumes: Group{u}.jobVolumes(), Backup: p.planForJob(u, op), Limit: op.Backup.Limit,
		Pause: !u.Settings().NoPause, ClusterID: p.view.Cluster().ID, TakeOver: op.TakeOver, ConfirmPrune: op.ConfirmPrune,
	}})
	switch {
	case !done:
	case r.err != nil:
		Group{u}.Fail(r.err.Error(), p.now)
	case len(r.Snapshots) == 0:
		Group{u}.Fail(noSnapshot, p.now)
	default:
		p.backedUp(u, op, r)
	}
}

// GuardsBackups reports whether a node's release checks the size of a backup before it removes old ones. Such a
// node also knows confirmations, partial restores and the removal of single backups.
func (s *Survey) GuardsBackups(nodeID string) bool { return s.hasDataSafety(nodeID) }

// IsMember reports whether a node belongs to the cluster.
func (s *Survey) IsMember(nodeID string) bool { return s.node(nodeID) != nil }

// endsSparing reports whether a person accepts, with this backup, that the backups of earlier data are removed.
// --keep alone does not count, because a script passes it every time.
func endsSparing(op *api.VolumeOperation) bool {
	return !op.Scheduled && op.Backup.Keep > 0 && (op.ConfirmPrune || op.Backup.Every > 0)
}

// planForJob returns the plan of a backup, without Keep if old backups must stay and the node cannot know that.
func (p *planner) planForJob(u *Use, op *api.VolumeOperation) *api.BackupPlan {
	b := u.BackupTo(op.Backup)
	if b == nil {
		return op.Backup
	}
	isSpared := !b.EarlierAt.IsZero() && !endsSparing(op)
	isUnguarded := b.Shrunk != "" && !p.GuardsBackups(u.Home)
	plan := api.Clone(op.Backup)
	if isSpared || isUnguarded {
		plan.Keep = 0
	}
	return plan
}

// schedule begins a backup to the target that is due. If several are, the one that has waited longest goes first,
// so that a short interval does not starve the others.
func (p *planner) schedule(u *Use) {
	if !u.Created || !p.Up(u.Home) {
		return
	}
	var next *api.VolumeBackup
	for _, b := range u.Backups() {
		if p.isBackupDue(&b) && (next == nil || lastAttempt(&b).Before(lastAttempt(next))) {
			next = &b
		}
	}
	if next != nil {
		Group{u}.Begin(api.VolumeOperation{ID: p.newID(), Kind: api.OperationBackup, Backup: &next.Plan, Scheduled: true}, p.now)
	}
}

func (p *planner) isBackupDue(b *api.VolumeBackup) bool {
	if b.Plan.Every == 0 {
		return false
	}
	late := b.FailedAt.Sub(b.DueFrom.Add(b.Plan.Every)) // waiting for as long again doubles the waits
	return p.due(b.DueFrom, b.Plan.Every) && p.due(b.FailedAt, min(b.Plan.Every, max(backupRetry, late), backupRetryMax))
}

func lastAttempt(b *api.VolumeBackup) time.Time {
	if b.FailedAt.After(b.DueFrom) {
		return b.FailedAt
	}
	return b.DueFrom
}

// backedUp records a complete backup.
func (p *planner) backedUp(u *Use, op *api.VolumeOperation, r result) {
	b := recordAfter(*cmp.Or(u.BackupTo(op.Backup), &api.VolumeBackup{}), op, r, u.Home)
	saved := r.Snapshots[0]
	text := fmt.Sprintf("saved as %s: %s in %d files, %s added to %s", saved.ID, size(saved.Bytes), saved.Files, size(saved.Added), op.Backup.Target.URL)
	if op.Backup.Verify {
		text += ", and verified"
	}
	for _, warning := range r.Warnings {
		text += "; but " + warning
	}
	// Older clients show only this text, so it must say that pruning failed.
	if b.PruneProblem != "" || b.Shrunk != "" || !b.EarlierAt.IsZero() {
		text += "; but old backups were not removed"
	}
	u.putBackup(b)
	u.Bytes = saved.Bytes
	u.end(text, false, p.now)
}

// recordAfter returns the record of a target after a complete backup by a node. The plan of that backup becomes
// the target's, unless that would end a schedule.
func recordAfter(b api.VolumeBackup, op *api.VolumeOperation, r result, nodeID string) api.VolumeBackup {
	report := cmp.Or(r.Repository, &api.RepositoryReport{})
	if !op.Scheduled && (op.Backup.Every > 0 || b.Plan.Every == 0) {
		b.Plan = *op.Backup
		b.Plan.Target.SSHHostKey = r.SSHHostKey
	}
	switch {
	case b.EarlierAt.IsZero():
	case endsSparing(op):
		b.EarlierAt = time.Time{}
		b.Plan.Keep = op.Backup.Keep
	default:
		b.Plan.Keep = 0
	}
	b.DueFrom = op.Since
	b.FailedAt = time.Time{}
	b.Problem = ""
	b.Warning = strings.Join(r.Warnings, "; ")
	b.Incomplete = report.Incomplete
	b.At = r.at.UTC().Add(-r.Age)
	if op.Backup.Verify {
		b.VerifiedAt = r.at.UTC()
	}
	if op.Backup.IsDirectory() {
		b.Locations = withLocation(b.Locations, api.BackupLocation{NodeID: nodeID, At: b.At, Repository: report.ID, Storage: report.Storage})
	}
	if report.Pruned || report.PruneProblem != "" || b.Plan.Keep == 0 {
		b.PruneProblem = report.PruneProblem
	}
	if r.Repository == nil {
		return b // An older node neither compares sizes nor tries several spellings.
	}
	b.Shrunk = report.Shrunk
	if report.Spelling >= 0 && report.Spelling < len(op.Backup.Spellings) {
		b.Plan.Passphrase = op.Backup.Spellings[report.Spelling] // for older nodes
	}
	return b
}

// download has the next home restore a backup beside the volume, which stays in use meanwhile.
func (p *planner) download(u *Use, op *api.VolumeOperation) {
	if c, _ := u.CopyOn(op.To); c.Unwanted {
		return // what is left of an earlier attempt goes first
	}
	r, done := p.do(work{key: key(op.ID, string(op.Phase)), nodeID: op.To, patience: longPatience, job: api.VolumeJob{
		Kind: api.JobRestore, Volumes: Group{u}.jobVolumes(), Version: op.ID, Backup: op.Backup, Limit: op.Limit, Source: op.Source, Snapshot: op.Snapshot,
		Partial:   op.Partial,
		ClusterID: p.view.Cluster().ID, // with it, the node marks damaged data, and the next backup sends that data again
	}})
	switch {
	case !done:
	case r.err != nil:
		Group{u}.Fail(r.err.Error(), p.now)
	case len(r.Snapshots) == 0:
		Group{u}.Fail(noSnapshot, p.now)
	case r.Snapshots[0].Shrunk != "" && op.Snapshot == "" && len(u.Users) > 0:
		// After a loss of data, the last backup is often one of the emptied volume. A service must not get it by default.
		Group{u}.Fail(r.Snapshots[0].Shrunk+": choose the backup to restore with --backup", p.now)
	default:
		next, from := api.Clone(op), r.Snapshots[0]
		next.Backup, next.Notice = nil, restoreNotice(from, r.Missing)
		u.Edit().Operation, u.Bytes = next, from.Bytes
		Group{u}.enter(api.PhaseStopping, p.now)
	}
}

// restoreNotice says which backup a volume has got, and what is wrong with that backup.
func restoreNotice(from api.VolumeSnapshot, missing string) string {
	notice := fmt.Sprintf("backup %s of %s", from.ID, from.At.UTC().Format(timeFormat))
	if missing != "" {
		notice += api.PartialRestore + missing
	}
	if from.Shrunk != "" {
		notice += "; warning: " + from.Shrunk + ", which --backup restores"
	}
	return notice
}
