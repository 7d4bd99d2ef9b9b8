package backup

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/docker/go-units"

	"shoal/internal/api"
)

// confirmedSuffix follows a snapshot's ID in the name of the empty object that Confirm writes.
const confirmedSuffix = ".confirmed"

// comparedSnapshots is how many earlier snapshots a snapshot is compared with. A deletion that takes
// a while is spread over several snapshots, and no single step may be large enough.
const comparedSnapshots = 3

func isFarSmaller(s, earlier Snapshot) bool {
	size := func(s Snapshot) api.DataSize { return api.DataSize{Files: int64(s.Files), Bytes: s.Bytes} }
	return size(s).IsFarSmallerThan(size(earlier))
}

// OriginLabel is the label of a snapshot that tells apart volumes which had the same name.
const OriginLabel = "origin"

// isOfOtherVolume reports whether the volume was removed and created again between two snapshots. A new
// database may be as large as the old one.
func isOfOtherVolume(s, earlier Snapshot) bool {
	now, before := s.Labels[OriginLabel], earlier.Labels[OriginLabel]
	return now != "" && before != "" && now != before
}

// ShrinkError says that a snapshot is empty or far smaller than an earlier one, or is of another volume, and
// that no person has confirmed it.
type ShrinkError struct {
	Small, Earlier Snapshot
}

// Error names both snapshots and their sizes.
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

// findShrinks returns the snapshots after the last confirmed one that are far smaller than those
// before them, oldest first. Such a snapshot is never the measure for later ones.
func findShrinks(all []Snapshot, confirmed []string) (found []*ShrinkError) {
	var measures []Snapshot // newest first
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

// Confirm records that the last snapshot has the right size, so that Prune works again. It does
// nothing unless a snapshot waits for that.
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
