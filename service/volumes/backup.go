package volumes

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/format"
)

// noSnapshot is the error text for a node's result that names no backup. This should never happen, but
// without the check such a result would crash one leader after another.
const noSnapshot = "the node did not report the ID of the backup: check its log"

// backUp runs the backup in progress on a volume's home node.
func (p *planner) backUp(u *Use) {
	if u.Operation == nil {
		return
	}
	op := u.Operation
	if !p.Nodes.Up(u.Home) {
		Group{u}.Fail(p.Nodes.WhyUnavailable(u.Home), p.now)
		return
	}
	if u.Lost == api.VolumeRolledBack { // The home node detects other kinds of data loss itself.
		Group{u}.Fail(api.VolumeMissing(u.Name, p.Nodes.Name(u.Home), u.Lost), p.now)
		return
	}
	if why := p.WhyNoBackup(u); why != "" {
		Group{u}.Fail(why, p.now)
		return
	}
	if u.awaitsOtherBackup() {
		return
	}
	members, leftOut := p.backupMembers(u)
	job := api.VolumeJob{
		Kind:         api.JobBackup,
		Volumes:      Group{u}.jobVolumes(),
		With:         members,
		Without:      leftOut,
		Backup:       p.planForJob(u, op),
		Limit:        op.Backup.Limit,
		Pause:        !u.Settings().NoPause,
		ClusterID:    p.view.Cluster().ID,
		TakeOver:     op.TakeOver,
		ConfirmPrune: op.ConfirmPrune,
	}
	r, done := p.do(work{key: key(op.ID, string(op.Phase)), nodeID: u.Home, retryTimeout: longRetryTimeout, routine: op.Scheduled, job: job})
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

// IsMember reports whether a node belongs to the cluster.
func (nv NodeView) IsMember(nodeID string) bool { return nv.get(nodeID) != nil }

// confirmsPruning reports whether the user confirms with this backup that backups of the volume's previous data
// may be pruned. The flag --keep alone is not a confirmation, because scripts pass it every time.
func confirmsPruning(op *api.VolumeOperation) bool {
	return !op.Scheduled && op.Backup.Keep > 0 && (op.ConfirmPrune || op.Backup.Every > 0)
}

// planForJob returns the backup plan to send to the node. It clears the retention count Keep if old backups
// must not be pruned and the node has no way to know that.
func (p *planner) planForJob(u *Use, op *api.VolumeOperation) *api.BackupPlan {
	b := u.BackupTo(op.Backup)
	if b == nil {
		return op.Backup
	}
	isSpared := !b.EarlierAt.IsZero() && !confirmsPruning(op)
	plan := api.Clone(op.Backup)
	if isSpared {
		plan.Keep = 0
	}
	return plan
}

// backedUp records a completed backup in the volume and ends the backup operation.
func (p *planner) backedUp(u *Use, op *api.VolumeOperation, r result) {
	saved := r.Snapshots[0]
	members, missing := p.membersBackedUp(u, r)
	ownWarnings := r.Warnings
	missing = append(missing, skippedInMembers(members)...)
	r.Warnings = slices.Concat(r.Warnings, missing)
	before := cmp.Or(u.BackupTo(op.Backup), &api.VolumeBackup{})
	b := recordAfter(*before, op, r, u.Home)
	b.Incomplete = b.Incomplete || len(missing) > 0
	text := fmt.Sprintf("saved as %s: %s in %d %s, %s added to %s",
		saved.ID, size(saved.Bytes), saved.Files, format.Plural(int(saved.Files), "file"), size(saved.Added), op.Backup.Target.URL)
	if warning := emptyVolumeWarning(u, r, members); warning != "" {
		b.VerifiedAt = before.VerifiedAt
		text += "; warning: " + warning
	} else if op.Backup.Verify {
		text += ", and verified"
	}
	if len(missing) > 0 {
		text += ", but the backup of its group is INCOMPLETE"
	}
	for _, warning := range ownWarnings {
		text += "; but " + warning
	}
	if b.PruneProblem != "" || b.Shrunk != "" || !b.EarlierAt.IsZero() {
		text += "; but old backups were not removed"
	}
	notes := []api.Note{{Text: text}}
	for _, m := range members {
		clause := fmt.Sprintf("volume %s was saved at the same moment (%s)", m.Name, size(m.Snapshot.Bytes))
		for _, warning := range m.Warnings {
			clause += ", but " + warning
		}
		notes = append(notes, api.Note{Text: clause, Code: api.ReasonMemberSaved, Name: m.Name})
	}
	u.putBackup(b)
	u.Bytes = saved.Bytes
	u.end(text, false, p.now)
	u.SetOutcomeNotes(append(notes, api.NewNotes(api.ReasonMemberMissing, missing...)...))
	u.Outcome.SavedBackup = saved.ID
	u.Outcome.PartialGroup = len(missing) > 0
}

// recordAfter returns the updated record of a backup target after a node has completed a backup. The plan of
// a manual backup replaces the target's stored plan, unless that would remove an existing schedule.
func recordAfter(b api.VolumeBackup, op *api.VolumeOperation, r result, nodeID string) api.VolumeBackup {
	if !op.Scheduled && (op.Backup.Every > 0 || b.Plan.Every == 0) {
		b.Plan = *op.Backup
		b.Plan.Target.SSHHostKey = r.SSHHostKey
	}
	switch {
	case b.EarlierAt.IsZero():
	case confirmsPruning(op):
		b.EarlierAt = time.Time{}
		b.Plan.Keep = op.Backup.Keep
	default:
		b.Plan.Keep = 0
	}
	b.DueFrom = op.Since
	b.FailedAt = time.Time{}
	b.Problem = ""
	return withResult(b, op.Backup, r, nodeID)
}

// withResult returns the record of a backup target with what a node has reported about a new backup.
func withResult(b api.VolumeBackup, plan *api.BackupPlan, r result, nodeID string) api.VolumeBackup {
	report := cmp.Or(r.Repository, &api.RepositoryReport{})
	b.Warning = strings.Join(r.Warnings, "; ")
	b.Incomplete = report.Incomplete
	b.At = r.at.UTC().Add(-r.Age)
	if plan.Verify {
		b.VerifiedAt = r.at.UTC()
	}
	if plan.IsDirectory() {
		b.Locations = withLocation(b.Locations, api.BackupLocation{NodeID: nodeID, At: b.At, Repository: report.ID, Storage: report.Storage})
	}
	if report.Pruned || report.PruneProblem != "" || b.Plan.Keep == 0 {
		b.PruneProblem = report.PruneProblem
	}
	b.Shrunk = report.Shrunk
	if report.Spelling >= 0 && report.Spelling < len(plan.Spellings) {
		// Store the spelling that worked, so that Passphrase alone opens the repository.
		b.Plan.Passphrase = plan.Spellings[report.Spelling]
	}
	return b
}
