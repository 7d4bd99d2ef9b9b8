package backup

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/go-units"

	"shoal/cluster/api"
	"shoal/task/volume/shrink"
)

// These snapshot labels show that a volume has started over between two snapshots.
const (
	// OriginLabel distinguishes different volumes that had the same name.
	OriginLabel = "origin"
	// EmptiedLabel is the time at which the volume was last found to have been emptied.
	EmptiedLabel = "emptied"
)

// confirmedSuffix is appended to a snapshot's ID to form the name of the empty marker object that Confirm writes.
const confirmedSuffix = ".confirmed"

// comparedSnapshots is the number of earlier snapshots that the size of a snapshot is compared with. A slow
// deletion of data is spread over several snapshots, so the difference between two consecutive snapshots may
// be too small to detect.
const comparedSnapshots = 3

// hold exempts the last snapshot before a volume shrank from pruning. It is stored as the name of an empty object,
// because the small snapshot that caused it is pruned as usual.
type hold struct {
	id    string
	until int64        // in Unix seconds; 0 if the hold is not stored yet
	after api.DataSize // the size to which the volume shrank
}

const holdFormat = "held-%d-%d-%d"

func (h hold) name() string {
	return h.id + "." + fmt.Sprintf(holdFormat, h.until, h.after.Files, h.after.Bytes)
}

func parseHold(name string) (hold, bool) {
	id, rest, _ := strings.Cut(name, ".")
	h := hold{id: id}
	_, err := fmt.Sscanf(rest, holdFormat, &h.until, &h.after.Files, &h.after.Bytes)
	return h, err == nil && h.name() == name
}

func (s Snapshot) size() api.DataSize { return api.DataSize{Files: int64(s.Files), Bytes: s.Bytes} }

// isOfOtherVolume reports whether the volume was removed and created again between two snapshots.
func isOfOtherVolume(s, earlier Snapshot) bool {
	now, before := s.Labels[OriginLabel], earlier.Labels[OriginLabel]
	return now != "" && before != "" && now != before
}

func wasEmptied(s, earlier Snapshot) bool {
	return s.Labels[EmptiedLabel] != "" && s.Labels[EmptiedLabel] != earlier.Labels[EmptiedLabel]
}

// findShrinks returns a new hold for each snapshot that is the last large one before a far smaller one, by snapshot ID.
func findShrinks(all []Snapshot) map[string]hold {
	found := map[string]hold{}
	var compared []Snapshot
	for _, s := range all {
		if s.Damaged {
			continue
		}
		for _, earlier := range slices.Backward(compared) {
			startedOver := isOfOtherVolume(s, earlier) || wasEmptied(s, earlier)
			if event, hasShrunk := shrink.Between(earlier.size(), s.size(), startedOver); hasShrunk {
				found[earlier.ID] = hold{id: earlier.ID, after: event.After}
				compared = nil
				break
			}
		}
		compared = append(compared, s)
		compared = compared[max(0, len(compared)-comparedSnapshots):]
	}
	return found
}

// findHolds returns the holds that have not expired and that no user has released, and the snapshots that they keep.
func findHolds(all []Snapshot, names snapshotNames, now time.Time) (holds []hold, held []Snapshot) {
	for i, s := range slices.Backward(all) {
		if slices.Contains(names.confirmed, s.ID) {
			all = all[i:]
			break
		}
	}
	byID := findShrinks(all)
	for _, h := range names.holds {
		byID[h.id] = h
	}
	var candidates []Snapshot
	var events []shrink.Event
	for _, s := range all {
		if h, ok := byID[s.ID]; ok && !s.Damaged && (h.until == 0 || now.Unix() < h.until) {
			holds = append(holds, h)
			candidates = append(candidates, s)
			events = append(events, shrink.Event{Before: s.size(), After: h.after})
		}
	}
	kept := shrink.Select(events)
	for i, s := range candidates {
		if kept.Keeps(i) {
			held = append(held, s)
		}
	}
	return holds, held
}

func (l Listing) isHeld(id string) bool {
	return slices.ContainsFunc(l.Held, func(s Snapshot) bool { return s.ID == id })
}

// describeShrink names the held snapshot that may have data which a later snapshot does not have. It returns "" if there is none.
func (l Listing) describeShrink(s Snapshot) string {
	for _, held := range slices.Backward(l.Held) {
		earlier := fmt.Sprintf("backup %s of %s", held.ID, held.Time.UTC().Format(time.DateTime+" MST"))
		switch {
		case s.Damaged || sequence(held.ID) >= sequence(s.ID):
		case s.size().IsFarSmallerThan(held.size()):
			return fmt.Sprintf("backup %s (%s) is far smaller than %s (%s)", s.ID, sizeOf(s), earlier, sizeOf(held))
		case isOfOtherVolume(s, held):
			return fmt.Sprintf("backup %s is of a new volume with the same name as the volume in %s", s.ID, earlier)
		case wasEmptied(s, held):
			return fmt.Sprintf("backup %s is of a volume that was emptied after %s", s.ID, earlier)
		}
	}
	return ""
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

// HoldUntil stores the time until which Prune keeps the snapshots that have become held since the last call.
func (r *Repository) HoldUntil(ctx context.Context, until time.Time) error {
	if err := r.mayWrite(ctx); err != nil {
		return err
	}
	list, err := r.List(ctx)
	if err != nil {
		return err
	}
	for _, h := range list.holds {
		if h.until != 0 {
			continue
		}
		h.until = until.Unix()
		if err := r.putMark(ctx, snapshotPath(h.name())); err != nil {
			return err
		}
	}
	return nil
}

// Confirm records that the size of the latest snapshot is expected, which releases all held snapshots before it.
func (r *Repository) Confirm(ctx context.Context) error {
	if err := r.mayWrite(ctx); err != nil {
		return err
	}
	list, err := r.List(ctx)
	if err != nil || len(list.Held) == 0 {
		return err
	}
	last := list.Snapshots[len(list.Snapshots)-1]
	return r.putMark(ctx, snapshotPath(last.ID+confirmedSuffix))
}
