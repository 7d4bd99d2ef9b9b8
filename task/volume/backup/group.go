package backup

import (
	"cmp"
	"slices"
	"strings"
)

// These labels connect the snapshots of a group that were read during one pause.
const (
	// MomentLabel has the same random value in all these snapshots.
	MomentLabel = "moment"
	// WithLabel lists the names of the other repositories, separated by spaces.
	WithLabel = "with"
	// WithoutLabel lists the repositories that belong to the group, but whose data was not read.
	WithoutLabel = "without"
	// RequesterLabel names the volume whose backup has caused the snapshot. The default is the repository's own volume.
	RequesterLabel = "requester"
)

// HostPathLabel is the directory or file of a snapshot that was not read from a volume.
const HostPathLabel = "host-path"

// FileLabel is the name of the only file in a snapshot, if its host path is not a directory.
const FileLabel = "file"

// HostnamesLabel has the hostnames under which the data of a snapshot was written, as a JSON list of api.DataHostname.
const HostnamesLabel = "hostnames"

// LastWith returns the newest snapshot that was read during one pause with the data of another repository.
func (l Listing) LastWith(name string) (Snapshot, bool) {
	for _, s := range slices.Backward(l.Snapshots) {
		if slices.Contains(strings.Fields(s.Labels[WithLabel]), name) {
			return s, true
		}
	}
	return Snapshot{}, false
}

// ofOtherRequesters returns the IDs of the snapshots that Prune must neither count nor remove. Otherwise the hourly
// backups of one volume would push out the daily backups of another volume of its group.
func (r *Repository) ofOtherRequesters(all []Snapshot) map[string]bool {
	requesters := r.options.Requesters
	if len(requesters) == 0 {
		requesters = []string{r.options.Volume}
	}
	others := map[string]bool{}
	for _, s := range all {
		if !s.Damaged && !slices.Contains(requesters, cmp.Or(s.Labels[RequesterLabel], r.options.Volume)) {
			others[s.ID] = true
		}
	}
	return others
}

// HoldingWith returns a repository whose Prune also keeps the snapshots from the same moments as the given snapshots of
// other repositories. After one volume has lost data, its whole group must be restorable.
func (r *Repository) HoldingWith(held []Snapshot) *Repository {
	holding := *r
	holding.heldInGroup = held
	return &holding
}

func (r *Repository) isHeldByGroup(list Listing, id string) bool {
	for _, held := range r.heldInGroup {
		moment := held.Labels[MomentLabel]
		if moment != "" && slices.ContainsFunc(list.Snapshots, func(s Snapshot) bool { return s.ID == id && s.Labels[MomentLabel] == moment }) {
			return true
		}
	}
	return false
}
