package backup

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/docker/go-units"

	"shoal/cluster/api"
)

// confirmedSuffix is appended to a snapshot's ID to form the name of the empty marker object that Confirm writes.
const confirmedSuffix = ".confirmed"

// comparedSnapshots is the number of earlier snapshots that the size of a snapshot is compared with. A slow
// deletion of data is spread over several snapshots, so the difference between two consecutive snapshots may
// be too small to detect.
const comparedSnapshots = 3

func isFarSmaller(s, earlier Snapshot) bool {
	size := func(s Snapshot) api.DataSize { return api.DataSize{Files: int64(s.Files), Bytes: s.Bytes} }
	return size(s).IsFarSmallerThan(size(earlier))
}

// OriginLabel is the snapshot label that distinguishes different volumes that had the same name.
const OriginLabel = "origin"

// isOfOtherVolume reports whether the volume was removed and created again between two snapshots. Comparing
// sizes does not always detect this, because a new database may be as large as the old database.
func isOfOtherVolume(s, earlier Snapshot) bool {
	now, before := s.Labels[OriginLabel], earlier.Labels[OriginLabel]
	return now != "" && before != "" && now != before
}

// ShrinkError reports a suspicious snapshot that no user has confirmed yet. The snapshot is empty, is far
// smaller than an earlier snapshot, or belongs to a different volume with the same name.
type ShrinkError struct {
	Small, Earlier Snapshot
}

// Error returns a message that names the suspicious snapshot, the earlier snapshot and their sizes.
func (e *ShrinkError) Error() string {
	if !isFarSmaller(e.Small, e.Earlier) {
		return fmt.Sprintf("backup %s is of a new volume with the same name as the volume in backup %s of %s",
			e.Small.ID, e.Earlier.ID, e.Earlier.Time.UTC().Format(time.DateTime+" MST"))
	}
	return fmt.Sprintf("backup %s (%s) is far smaller than backup %s of %s (%s)",
		e.Small.ID, sizeOf(e.Small), e.Earlier.ID, e.Earlier.Time.UTC().Format(time.DateTime+" MST"), sizeOf(e.Earlier))
}

func sizeOf(s Snapshot) string {
	return units.HumanSizeWithPrecision(float64(s.Bytes), 3) + " in " + countFiles(s.Files)
}

func countFiles(n int) string {
	if n == 1 {
		return "1 file"
	}
	return fmt.Sprintf("%d files", n)
}

// findShrinks returns the snapshots after the last confirmed snapshot that are far smaller than their
// predecessors, oldest first. Such a suspicious snapshot is never used as the baseline for later snapshots.
func findShrinks(all []Snapshot, confirmed []string) (found []*ShrinkError) {
	var measures []Snapshot // measures holds the earlier snapshots whose sizes a snapshot is compared with, newest first.
	for _, s := range all {
		if slices.Contains(confirmed, s.ID) {
			measures = nil
			found = nil
		}
		if s.Damaged {
			continue
		}
		larger := slices.IndexFunc(measures, func(earlier Snapshot) bool { return isFarSmaller(s, earlier) || isOfOtherVolume(s, earlier) })
		if larger >= 0 {
			found = append(found, &ShrinkError{Small: s, Earlier: measures[larger]})
			continue
		}
		measures = slices.Insert(measures, 0, s)
		measures = measures[:min(len(measures), comparedSnapshots)]
	}
	return found
}

// Confirm records that the size of the latest snapshot is expected, so that Prune can remove snapshots again.
// Confirm does nothing unless a suspiciously small snapshot is waiting for confirmation.
func (r *Repository) Confirm(ctx context.Context) error {
	if err := r.mayWrite(ctx); err != nil {
		return err
	}
	list, err := r.List(ctx)
	if err != nil || len(list.Shrinks) == 0 {
		return err
	}
	last := list.Snapshots[len(list.Snapshots)-1]
	return r.putMark(ctx, snapshotPath(last.ID+confirmedSuffix))
}
