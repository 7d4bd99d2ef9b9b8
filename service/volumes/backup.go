package volumes

import (
	"cmp"
	"fmt"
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
		p.schedule(u)
		return // the job begins when the operation is stored
	}
	op := u.Operation
	if !p.Up(u.Home) {
		Group{u}.Fail(p.Away(u.Home), p.now)
		return
	}
	r, done := p.do(work{key: key(op.ID, string(op.Phase)), nodeID: u.Home, patience: longPatience, routine: op.Scheduled, job: api.VolumeJob{
		Kind: api.JobBackup, Volumes: Group{u}.jobVolumes(), Backup: op.Backup, Limit: op.Backup.Limit,
		Pause: !u.Settings().NoPause, ClusterID: p.view.Cluster().ID, TakeOver: op.TakeOver,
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

func (p *planner) schedule(u *Use) {
	b := u.Backup
	if b == nil || b.Plan.Every == 0 || !u.Created || !p.Up(u.Home) {
		return
	}
	late := b.FailedAt.Sub(b.DueFrom.Add(b.Plan.Every)) // waiting for as long again doubles the waits
	if p.due(b.DueFrom, b.Plan.Every) && p.due(b.FailedAt, min(b.Plan.Every, max(backupRetry, late), backupRetryMax)) {
		Group{u}.Begin(api.VolumeOperation{ID: p.newID(), Kind: api.OperationBackup, Backup: &b.Plan, Scheduled: true}, p.now)
	}
}

// backedUp records a complete backup. Its plan becomes the volume's, unless that would end a schedule.
func (p *planner) backedUp(u *Use, op *api.VolumeOperation, r result) {
	b, saved := api.Clone(cmp.Or(u.Backup, &api.VolumeBackup{})), r.Snapshots[0]
	if !op.Scheduled && (op.Backup.Every > 0 || b.Plan.Every == 0) {
		b.Plan = *op.Backup
		b.Plan.Target.SSHHostKey = r.SSHHostKey
		if b.Plan.Keep > 0 {
			b.EarlierAt = time.Time{}
		}
	}
	if b.Plan.Target.URL == op.Backup.Target.URL {
		b.DueFrom, b.FailedAt, b.Problem = op.Since, time.Time{}, ""
	}
	b.At = r.at.UTC().Add(-r.Age)
	text := fmt.Sprintf("saved as %s: %s in %d files, %s added to %s", saved.ID, size(saved.Bytes), saved.Files, size(saved.Added), op.Backup.Target.URL)
	if op.Backup.Verify {
		b.VerifiedAt, text = r.at.UTC(), text+", and verified"
	}
	for _, warning := range r.Warnings {
		text += "; but " + warning
	}
	u.Edit().Backup, u.Bytes = b, saved.Bytes
	u.end(text, false, p.now)
}

// spareBackups is for a volume that goes on with other data, or with none: backups of that must not
// displace those of the earlier data until a user says so.
func (u *Use) spareBackups() {
	if u.Created && u.Backup != nil && u.Backup.Plan.Keep > 0 {
		b := api.Clone(u.Backup)
		b.Plan.Keep, b.EarlierAt = 0, b.At
		u.Edit().Backup = b
	}
}

// download has the next home restore a backup beside the volume, which stays in use meanwhile.
func (p *planner) download(u *Use, op *api.VolumeOperation) {
	if c, _ := u.CopyOn(op.To); c.Unwanted {
		return // what is left of an earlier attempt goes first
	}
	r, done := p.do(work{key: key(op.ID, string(op.Phase)), nodeID: op.To, patience: longPatience, job: api.VolumeJob{
		Kind: api.JobRestore, Volumes: Group{u}.jobVolumes(), Version: op.ID, Backup: op.Backup, Limit: op.Limit, Source: op.Source, Snapshot: op.Snapshot,
	}})
	switch {
	case !done:
	case r.err != nil:
		Group{u}.Fail(r.err.Error(), p.now)
	case len(r.Snapshots) == 0:
		Group{u}.Fail(noSnapshot, p.now)
	default:
		next, from := api.Clone(op), r.Snapshots[0]
		next.Backup, next.Notice = nil, fmt.Sprintf("backup %s of %s", from.ID, from.At.UTC().Format(timeFormat))
		u.Edit().Operation, u.Bytes = next, from.Bytes
		Group{u}.enter(api.PhaseStopping, p.now)
	}
}
