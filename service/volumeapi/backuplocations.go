package volumeapi

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"shoal/internal/api"
	"shoal/internal/control"
	"shoal/service/volumes"
)

// Each node may have its own directory at the path of a target. The backups of a volume that has moved are then
// on several nodes, and only the node that has a backup can read it.

const timeFormat = time.DateTime + " MST"

// locationsOf returns the nodes that have written backups of a volume to a directory. The volume may be nil.
func locationsOf(u *volumes.Use, plan *api.BackupPlan) []api.BackupLocation {
	if u == nil {
		return nil
	}
	if b := u.BackupTo(plan); b != nil {
		return b.Locations
	}
	return nil
}

// backupWarningsForMove says which backups stay behind when volumes get the node to as their home.
func backupWarningsForMove(survey *volumes.Survey, g volumes.Group, to string) (warnings []string) {
	for _, u := range g {
		for _, b := range u.Backups() {
			var nodes []string
			for _, l := range b.Locations {
				if l.NodeID != to && l.Storage != api.StorageNetwork && survey.IsMember(l.NodeID) {
					nodes = append(nodes, survey.NodeName(l.NodeID))
				}
			}
			if len(nodes) == 0 {
				continue
			}
			warnings = append(warnings, fmt.Sprintf(
				"the backups of volume %s in %s stay on node %s, unless the nodes share that directory; new backups go to %[2]s on node %[4]s, where the directory must exist",
				u.Name, b.Plan.Target.URL, strings.Join(nodes, ", "), survey.NodeName(to)))
		}
	}
	return warnings
}

// listing is what one node finds at a target.
type listing struct {
	nodeID    string
	snapshots []api.VolumeSnapshot
	err       error
}

// listOnNodes has the node first, and each other location that is up, list the backups of a volume.
func listOnNodes(
	ctx context.Context,
	c *control.Control,
	survey *volumes.Survey,
	name string,
	plan *api.BackupPlan,
	first string,
	others []api.BackupLocation,
) []listing {
	all := []listing{{nodeID: first}}
	for _, l := range others {
		if l.NodeID != first && survey.Up(l.NodeID) {
			all = append(all, listing{nodeID: l.NodeID})
		}
	}
	job := api.VolumeJob{Kind: api.JobListBackup, Volumes: []api.JobVolume{{Name: name}}, Backup: plan}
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

// listingError returns an error if no node could list backups. It says which other nodes have some.
func listingError(survey *volumes.Survey, all []listing, locations []api.BackupLocation) error {
	var reasons []string
	for _, l := range all {
		if l.err == nil {
			return nil
		}
		reasons = append(reasons, l.err.Error())
	}
	return refuse("%s", strings.Join(append(reasons, unread(survey, all, locations)...), "; "))
}

// unread describes the locations that were not asked.
func unread(survey *volumes.Survey, all []listing, locations []api.BackupLocation) (notes []string) {
	for _, l := range locations {
		if slices.ContainsFunc(all, func(asked listing) bool { return asked.nodeID == l.NodeID }) {
			continue
		}
		note := fmt.Sprintf("backups up to %s are on node %s", l.At.UTC().Format(timeFormat), survey.NodeName(l.NodeID))
		if !survey.Up(l.NodeID) {
			note += ", but " + survey.Away(l.NodeID)
		}
		notes = append(notes, note)
	}
	return notes
}

// mergeListings returns each backup once, the oldest first, with the nodes that have it.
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
			known.Nodes = append(known.Nodes, survey.NodeName(l.nodeID))
		}
		if len(merged) > before {
			sources++
		}
	}
	// Within one repository, the order depends on no clock. Between repositories, there is only the time.
	if sources > 1 {
		slices.SortStableFunc(merged, func(a, b api.VolumeSnapshot) int { return a.At.Compare(b.At) })
	}
	return merged
}

// holderOf returns the first node that has the backup with an ID, or the newest backup if id is "".
func holderOf(all []listing, id string) (nodeID string, found api.VolumeSnapshot) {
	for _, l := range all {
		if len(l.snapshots) == 0 {
			continue
		}
		last := l.snapshots[len(l.snapshots)-1]
		i := slices.IndexFunc(l.snapshots, func(s api.VolumeSnapshot) bool { return s.ID == id })
		switch {
		case i >= 0:
			return l.nodeID, l.snapshots[i]
		case id == "" && (nodeID == "" || last.At.After(found.At)):
			nodeID = l.nodeID
			found = last
		}
	}
	return nodeID, found
}

// notListed returns the error for a backup that no node has listed.
func notListed(survey *volumes.Survey, all []listing, locations []api.BackupLocation, name, id string) error {
	if err := listingError(survey, all, locations); err != nil {
		return err
	}
	reasons := []string{fmt.Sprintf("no such backup: %s has none with ID %q", name, cmp.Or(id, "latest"))}
	for _, l := range all {
		if l.err != nil {
			reasons = append(reasons, l.err.Error())
		}
	}
	return refuse("%s", strings.Join(append(reasons, unread(survey, all, locations)...), "; "))
}

// restoreNode returns the node that restores a backup into the volume u. That is the preferred node, unless only
// another one has the backup. The warnings name newer backups that are not used.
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
	if id == "latest" {
		id = ""
	}
	all := listOnNodes(ctx, c, survey, source, plan, preferred, locations)
	nodeID, found := holderOf(all, id)
	if r.Node != "" {
		if own, last := holderOf(all[:1], id); own != "" {
			nodeID = own
			found = last
		}
	}
	isFixed := r.Node != "" || survey.Up(u.Home)
	switch {
	case nodeID == "":
		return "", nil, notListed(survey, all, locations, source, id)
	case nodeID != preferred && isFixed:
		return "", nil, refuse("backup %s is in %s on node %s, and node %s does not have it: use --node %[3]s, which makes that node the home of volume %[5]s",
			found.ID, plan.Target.URL, survey.NodeName(nodeID), survey.NodeName(preferred), u.Name)
	}
	for _, l := range locations {
		if id == "" && l.NodeID != nodeID && l.At.Sub(found.At) > recordDelay && !sharesDirectory(all, l, found) {
			warnings = append(warnings, fmt.Sprintf("restoring backup %s of %s from node %s; node %s has a newer backup, of %s, unless the nodes share %s",
				found.ID, found.At.UTC().Format(timeFormat), survey.NodeName(nodeID), survey.NodeName(l.NodeID), l.At.UTC().Format(timeFormat), plan.Target.URL))
		}
	}
	return nodeID, warnings, nil
}

// recordDelay is how much the cluster's record of a backup may differ from the time in the backup.
const recordDelay = time.Second

// sharesDirectory reports whether a location is known to have a backup that another node has listed.
func sharesDirectory(all []listing, l api.BackupLocation, s api.VolumeSnapshot) bool {
	own := slices.DeleteFunc(slices.Clone(all), func(o listing) bool { return o.nodeID != l.NodeID })
	holder, _ := holderOf(own, s.ID)
	return holder != "" || l.Storage == api.StorageNetwork
}
