package volumes

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/health"
)

// download makes the future home node restore the backups of a group into separate locations, one after another. The
// volumes stay in use until all backups have been read, and for as long as the operation is held.
func (p *planner) download(g Group) {
	members := g.jobVolumes()
	// The files of a host path must be there before those of a path inside it.
	for _, isNested := range []bool{false, true} {
		for i, u := range g {
			if (members[i].Within != "") == isNested && !p.downloadMember(g, u, members[i]) {
				return
			}
		}
	}
	if !g[0].Operation.Held {
		g.finishDownloads()
		g.enter(api.PhaseStopping, p.now)
	}
}

// downloadMember reports whether the data of one volume of a restore is complete on its future home node.
func (p *planner) downloadMember(g Group, u *Use, member api.JobVolume) bool {
	op := u.Operation
	if op.Downloaded {
		return true
	}
	if c, _ := u.CopyOn(op.To); c.Unwanted {
		return false // Wait until the leftovers of an earlier attempt have been removed.
	}
	job := api.VolumeJob{
		Kind:     api.JobRestore,
		Volumes:  []api.JobVolume{member},
		Version:  op.ID,
		Backup:   op.Backup,
		Limit:    op.Limit,
		Source:   op.Source,
		Snapshot: op.Snapshot,
		Partial:  op.Partial,
		// With the cluster ID, the node can mark damaged backup data, so that the next backup uploads that data again.
		ClusterID: p.view.Cluster().ID,
	}
	r, done := p.do(work{key: key(op.ID, string(op.Phase), u.Name), nodeID: op.To, retryTimeout: longRetryTimeout, job: job})
	if !done {
		return false
	}
	if why := whyNotDownloaded(u, r); why != "" {
		g.Fail(why, p.now)
		return false
	}
	from := r.Snapshots[0]
	next := api.Clone(op)
	next.Downloaded = true
	next.Sent = from.Bytes
	// Tasks show the notice as a warning. A restore point is restored only by a deployment that has asked for that data.
	if op.Backup == nil || !op.Backup.IsForPoints() || r.Missing != "" {
		next.Notice = restoreNotice(op, from, r.Missing)
	}
	next.Incomplete = r.Missing != ""
	if len(next.Hostnames) == 0 {
		next.Hostnames = from.Hostnames
	}
	u.Edit().Operation = next
	return true
}

// finishDownloads drops the credentials that a restore no longer needs, and records the size of the new data.
func (g Group) finishDownloads() {
	for _, u := range g {
		next := api.Clone(u.Operation)
		next.Backup = nil
		u.Edit().Operation = next
		u.Bytes = next.Sent
	}
}

// outermostAround returns the outermost host path of a restore that contains the host path u, or "".
func (g Group) outermostAround(u *Use) (outer string) {
	if u.Operation == nil || u.Operation.Kind != api.OperationRestore {
		return ""
	}
	for _, o := range g {
		// Two stacks have separate records for the same path. The first record counts as the outer one.
		isAround := o.IsHostPath() && api.PathContains(o.HostPath, u.HostPath) && (o.HostPath != u.HostPath || o.Name < u.Name)
		if isAround && (outer == "" || len(o.HostPath) < len(outer)) {
			outer = o.HostPath
		}
	}
	return outer
}

// restoredHostPath updates the record of a host path whose files have arrived. It returns a text for the outcome.
func (p *planner) restoredHostPath(u *Use, aside []string) string {
	p.Locator.setHostHome(u, u.Home, true)
	u.Content, u.Left, u.Elsewhere = api.PathContent{HadFiles: true}, api.LeftPath{}, nil
	if !slices.Contains(aside, u.Name) {
		return ""
	}
	return "; the files that were there before are in " + api.AsideName(u.HostPath, u.Operation.Since)
}

// awaitRestore plans a volume whose data has yet to come from a backup. No other data may take its place, so the volume
// is not located, released or failed over.
func (p *planner) awaitRestore(u *Use) {
	if u.State != api.VolumeReady {
		u.Edit().State = api.VolumeReady
	}
	if u.Home == "" || u.IsHostPath() {
		p.dropUnusedDownloads(u)
	}
}

// dropUnusedDownloads removes what a restore has left on its node, for data that has no volume replicas.
func (p *planner) dropUnusedDownloads(u *Use) {
	if len(u.Copies) == 0 || u.State == api.VolumeRemoving {
		return
	}
	for _, c := range u.Copies {
		u.editCopy(c.NodeID).Unwanted = true
	}
	p.tidy(u, Group{u})
}

// Await makes the record of a volume forget data that is lost, so that no task starts until a restore has arrived.
func (u *Use) Await(now time.Time) {
	if u.Operation != nil {
		Group{u}.Fail("the operation was replaced by a restore", now)
	}
	v := u.Edit()
	v.Awaited = true
	v.State, v.Home, v.Created = api.VolumeReady, "", false
	v.Unverified, v.Conflict, v.Lost = false, nil, ""
	v.Files.PerNode = nil
	v.SetProblem("", nil)
}

func whyNotDownloaded(u *Use, r result) string {
	switch {
	case r.err != nil && u.Operation.Implied:
		return fmt.Sprintf("volume %s of the same backup, which --only leaves out: %v", u.Name, r.err)
	case r.err != nil:
		return r.err.Error()
	case len(r.Snapshots) == 0:
		return noSnapshot
	}
	return ""
}

// summarizeRestore adds the outcomes of the other members to that of the volume that the user has named, because
// clients watch only that volume.
func (g Group) summarizeRestore() {
	named := slices.IndexFunc(g, func(u *Use) bool { return u.Outcome.ImpliedBackup == "" })
	for _, u := range g {
		if named >= 0 && u.Outcome.ImpliedBackup != "" {
			member := u.AllOutcomeNotes()[0]
			member.Text = "volume " + u.Name + " " + u.Outcome.Text
			g[named].SetOutcomeNotes(append(g[named].AllOutcomeNotes(), member))
		}
	}
}

// restoreNotice returns a notice that names the backup from which a volume was restored, and any problems
// with that backup.
func restoreNotice(op *api.VolumeOperation, from api.VolumeSnapshot, missing string) string {
	notice := health.NameBackup(from.ID, from.At)
	if op.Restoration != "" { // The user has chosen a full backup, whose ID differs from those of its volumes.
		notice = cmp.Or(op.Notice, "the backup of "+from.At.UTC().Format(timeFormat))
	}
	if missing != "" {
		notice += api.PartialRestore + missing
	}
	if from.Shrunk != "" {
		notice += "; warning: " + from.Shrunk + `, which "shoal volume restore --backup" restores`
	}
	return notice
}
