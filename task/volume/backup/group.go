package backup

import (
	"cmp"
	"slices"
)

// These labels connect the snapshots of several repositories that were read during one pause.
const (
	// MomentLabel has the same random value in all these snapshots.
	MomentLabel = "moment"
	// WithLabel lists the names of the other repositories, separated by spaces.
	WithLabel = "with"
	// RequesterLabel names the volume whose backup has caused the snapshot. The default is the repository's own volume.
	RequesterLabel = "requester"
)

// HostPathLabel is the directory or file of a snapshot that was not read from a volume.
const HostPathLabel = "host-path"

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
