package volumes

import (
	"fmt"
	"slices"

	"shoal/cluster/api"
)

// download makes the future home node restore the backups of a group into separate locations, one after another. The
// volumes stay in use until all backups have been read.
func (p *planner) download(g Group) {
	var results []result
	for _, u := range g {
		op := u.Operation
		if c, _ := u.CopyOn(op.To); c.Unwanted {
			return // Wait until the leftovers of an earlier attempt have been removed.
		}
		job := api.VolumeJob{
			Kind:     api.JobRestore,
			Volumes:  Group{u}.jobVolumes(),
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
			return
		}
		if why := whyNotDownloaded(u, r); why != "" {
			g.Fail(why, p.now)
			return
		}
		results = append(results, r)
	}
	for i, u := range g {
		from := results[i].Snapshots[0]
		next := api.Clone(u.Operation)
		next.Backup = nil
		next.Hostnames = from.Hostnames
		next.Notice = restoreNotice(from, results[i].Missing)
		next.Incomplete = results[i].Missing != ""
		u.Edit().Operation = next
		u.Bytes = from.Bytes
	}
	g.enter(api.PhaseStopping, p.now)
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
