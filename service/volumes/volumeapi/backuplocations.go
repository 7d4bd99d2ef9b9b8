package volumeapi

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/service/control"
	"github.com/shoal-cluster/shoal/service/volumes"
)

// If a backup target is a local path, each node may have its own directory at that path. The backups of a
// volume that has moved are then spread over several nodes, and each backup can be read only by the node that
// has it.

const timeFormat = time.DateTime + " MST"

// latestBackup stands for the ID of the newest backup.
const latestBackup = "latest"

// locationsOf returns the nodes that have written backups of a volume to a directory target. The volume may be nil.
func locationsOf(u *volumes.Use, plan *api.BackupPlan) []api.BackupLocation {
	if u == nil {
		return nil
	}
	if b := u.BackupTo(plan); b != nil {
		return b.Locations
	}
	return nil
}

// backupWarningsForMove returns warnings about backups that stay in local directories of other nodes when a
// group of volumes moves to a new home node.
func backupWarningsForMove(survey *volumes.Survey, g volumes.Group, to string) (warnings []string) {
	for _, u := range g {
		for _, b := range u.Backups() {
			var nodes []string
			for _, l := range b.Locations {
				if l.NodeID != to && l.Storage != api.StorageNetwork && survey.Nodes.IsMember(l.NodeID) {
					nodes = append(nodes, survey.Nodes.Name(l.NodeID))
				}
			}
			if len(nodes) == 0 {
				continue
			}
			warnings = append(warnings, fmt.Sprintf(
				"the backups of volume %s in %s stay on node %s, unless the nodes share that directory; new backups go to %[2]s on node %[4]s, where the directory must exist",
				u.Name,
				b.Plan.Target.URL,
				strings.Join(nodes, ", "),
				survey.Nodes.Name(to),
			))
		}
	}
	return warnings
}

// listing is the list of backups that one node found at a backup target.
type listing struct {
	nodeID    string
	snapshots []api.VolumeSnapshot
	err       error
}

// listJob returns the job that lists the backups of a volume. The list includes the moment or the full backup with an ID,
// which may be empty.
func listJob(name string, plan *api.BackupPlan, id string) api.VolumeJob {
	return api.VolumeJob{Kind: api.JobListBackup, Volumes: []api.JobVolume{{Name: name}}, Backup: plan, Snapshot: id}
}

// listOnNodes lists the backups of a volume in parallel on several nodes: the node in the "first" parameter,
// and each node in the "others" parameter that is up.
func listOnNodes(
	ctx context.Context,
	c *control.Control,
	survey *volumes.Survey,
	job api.VolumeJob,
	first string,
	others []api.BackupLocation,
) []listing {
	all := []listing{{nodeID: first}}
	for _, l := range others {
		if l.NodeID != first && survey.Nodes.Up(l.NodeID) {
			all = append(all, listing{nodeID: l.NodeID})
		}
	}
	var group sync.WaitGroup
	for i := range all {
		group.Go(func() {
			found, err := c.Volumes.RunVolumeJob(ctx, all[i].nodeID, job, func(uint64) {})
			all[i].snapshots = found.Snapshots
			all[i].err = err
		})
	}
	group.Wait()
	return all
}

// listingError returns an error if the listing of backups failed on every node that was asked. The error also
// names the other nodes that have backups.
func listingError(survey *volumes.Survey, all []listing, locations []api.BackupLocation) error {
	var reasons []string
	for _, l := range all {
		if l.err == nil {
			return nil
		}
		reasons = append(reasons, l.err.Error())
	}
	return refuse("%s", strings.Join(append(reasons, unlistedLocationNotes(survey, all, locations)...), "; "))
}

// unlistedLocationNotes returns a note for each node that has backups of the volume but was not asked to list them.
func unlistedLocationNotes(survey *volumes.Survey, all []listing, locations []api.BackupLocation) (notes []string) {
	for _, l := range locations {
		if slices.ContainsFunc(all, func(asked listing) bool { return asked.nodeID == l.NodeID }) {
			continue
		}
		note := fmt.Sprintf("backups up to %s are on node %s", l.At.UTC().Format(timeFormat), survey.Nodes.Name(l.NodeID))
		if !survey.Nodes.Up(l.NodeID) {
			note += ", but " + survey.Nodes.WhyUnavailable(l.NodeID)
		}
		notes = append(notes, note)
	}
	return notes
}

// mergeListings merges the backup lists of several nodes. Each backup appears once, oldest first, with the
// nodes that have it.
func mergeListings(survey *volumes.Survey, all []listing) []api.VolumeSnapshot {
	merged := []api.VolumeSnapshot{}
	position := map[string]int{}
	sources := 0
	for _, l := range all {
		before := len(merged)
		for _, s := range l.snapshots {
			if _, isKnown := position[s.ID]; !isKnown {
				position[s.ID] = len(merged)
				merged = append(merged, s)
			}
			known := &merged[position[s.ID]]
			known.Nodes = append(known.Nodes, survey.Nodes.Name(l.nodeID))
		}
		if len(merged) > before {
			sources++
		}
	}
	// The backups of one repository are already ordered, independently of any clock. Backups from different
	// repositories can only be ordered by their timestamps.
	if sources > 1 {
		slices.SortStableFunc(merged, func(a, b api.VolumeSnapshot) int { return a.At.Compare(b.At) })
	}
	return merged
}

// holderOf returns the backup with the given ID and the first node that has it. If id is empty, it looks for
// the newest backup in the cluster's history.
func holderOf(all []listing, id string) (nodeID string, found api.VolumeSnapshot) {
	for _, l := range all {
		own := slices.DeleteFunc(slices.Clone(l.snapshots), func(s api.VolumeSnapshot) bool { return s.OtherHistory })
		i := slices.IndexFunc(l.snapshots, func(s api.VolumeSnapshot) bool { return s.ID == id })
		switch {
		case i >= 0:
			return l.nodeID, l.snapshots[i]
		case id == "" && len(own) > 0 && (nodeID == "" || own[len(own)-1].At.After(found.At)):
			nodeID = l.nodeID
			found = own[len(own)-1]
		}
	}
	return nodeID, found
}

// hasSeveralHistories is the error for a volume that has backups, of which none counts as the latest.
const hasSeveralHistories = `several clusters have saved backups of volume %s, so the latest one may not have the real data: ` +
	`see "shoal volume backups %[1]s", and choose a backup with --backup`

// notListed returns the error for a backup that was not found on any node.
func notListed(survey *volumes.Survey, all []listing, locations []api.BackupLocation, name, id string) error {
	if err := listingError(survey, all, locations); err != nil {
		return err
	}
	if id == "" && slices.ContainsFunc(all, func(l listing) bool { return len(l.snapshots) > 0 }) {
		return refuse(hasSeveralHistories, name)
	}
	reasons := []string{fmt.Sprintf("no such backup: %s has none with ID %q", name, cmp.Or(id, "latest"))}
	for _, l := range all {
		if l.err != nil {
			reasons = append(reasons, l.err.Error())
		}
	}
	return refuse("%s", strings.Join(append(reasons, unlistedLocationNotes(survey, all, locations)...), "; "))
}

// restoreNode chooses the node that restores a backup into the volume u. It chooses the preferred node,
// unless only another node has the backup. The warnings name newer backups that the restore does not use.
func restoreNode(
	ctx context.Context,
	c *control.Control,
	survey *volumes.Survey,
	u *volumes.Use,
	plan *api.BackupPlan,
	r api.BackupRequest,
	preferred string,
) (nodeID string, warnings []string, _ error) {
	source := cmp.Or(r.Source, u.Name)
	locations := locationsOf(survey.Volume(source), plan)
	if !slices.ContainsFunc(locations, func(l api.BackupLocation) bool { return l.NodeID != preferred }) {
		return preferred, nil, nil
	}
	id := r.Snapshot
	if id == latestBackup {
		id = ""
	}
	all := listOnNodes(ctx, c, survey, listJob(source, plan, id), preferred, locations)
	nodeID, found := holderOf(all, id)
	if r.Node != "" {
		if own, last := holderOf(all[:1], id); own != "" {
			nodeID = own
			found = last
		}
	}
	isFixed := r.Node != "" || survey.Nodes.Up(u.Home)
	switch {
	case nodeID == "":
		return "", nil, notListed(survey, all, locations, source, id)
	case nodeID != preferred && isFixed:
		return "", nil, refuse("backup %s is in %s on node %s, and node %s does not have it: use --node %[3]s, which makes that node the home of volume %[5]s",
			found.ID, plan.Target.URL, survey.Nodes.Name(nodeID), survey.Nodes.Name(preferred), u.Name)
	}
	for _, l := range locations {
		if id == "" && l.NodeID != nodeID && l.At.Sub(found.At) > recordDelay && !sharesDirectory(all, l, found) {
			warnings = append(warnings, fmt.Sprintf("restoring backup %s of %s from node %s; node %s has a newer backup, of %s, unless the nodes share %s",
				found.ID, found.At.UTC().Format(timeFormat), survey.Nodes.Name(nodeID),
				survey.Nodes.Name(l.NodeID), l.At.UTC().Format(timeFormat), plan.Target.URL))
		}
	}
	return nodeID, warnings, nil
}

// recordDelay is how much the time of a backup in the cluster state may differ from the time stored in the
// backup itself.
const recordDelay = time.Second

// sharesDirectory reports whether the node at location l is known to see a backup that another node has
// listed, which means that both nodes share the backup directory.
func sharesDirectory(all []listing, l api.BackupLocation, s api.VolumeSnapshot) bool {
	own := slices.DeleteFunc(slices.Clone(all), func(o listing) bool { return o.nodeID != l.NodeID })
	holder, _ := holderOf(own, s.ID)
	return holder != "" || l.Storage == api.StorageNetwork
}
