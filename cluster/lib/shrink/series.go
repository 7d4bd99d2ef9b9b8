package shrink

import "github.com/shoal-cluster/shoal/cluster/api"

// Sample describes a volume in one backup.
type Sample struct {
	Size api.DataSize
	// Origin distinguishes volumes that had the same name, and Emptied changes whenever the volume is found to have been
	// emptied. Both are empty if they are unknown.
	Origin, Emptied string
}

// IsOtherVolume reports whether the volume was removed and created again since an earlier backup.
func (s Sample) IsOtherVolume(earlier Sample) bool {
	return s.Origin != "" && earlier.Origin != "" && s.Origin != earlier.Origin
}

// HasStartedOver reports whether the volume was empty at some time since an earlier backup.
func (s Sample) HasStartedOver(earlier Sample) bool {
	return s.IsOtherVolume(earlier) || s.Emptied != "" && s.Emptied != earlier.Emptied
}

// comparedSamples is the number of earlier backups that a backup is compared with. A slow deletion of data is spread over
// several backups, so the difference between two consecutive backups may be too small to detect.
const comparedSamples = 3

// Drop is an Event in a series of backups. Large is the position of the last backup before it, and Small that of the
// backup that has revealed it.
type Drop struct {
	Event
	Large, Small int
}

// Find returns the drops in the backups of a volume, which are ordered oldest first.
func Find(series []Sample) (drops []Drop) {
	first := 0
	for small, s := range series {
		for large := small - 1; large >= max(first, small-comparedSamples); large-- {
			earlier := series[large]
			if event, hasShrunk := Between(earlier.Size, s.Size, s.HasStartedOver(earlier)); hasShrunk {
				drops = append(drops, Drop{Event: event, Large: large, Small: small})
				first = small
			}
		}
	}
	return drops
}
