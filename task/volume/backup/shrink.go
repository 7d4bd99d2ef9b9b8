package backup

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/docker/go-units"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/shrink"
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

func (s Snapshot) sample() shrink.Sample {
	return shrink.Sample{Size: s.size(), Origin: s.Labels[OriginLabel], Emptied: s.Labels[EmptiedLabel]}
}

// findShrinks returns a new hold for each snapshot that is the last large one before a far smaller one, by snapshot ID.
func findShrinks(all []Snapshot) map[string]hold {
	var ids []string
	var series []shrink.Sample
	for _, s := range all {
		if !s.Damaged {
			ids = append(ids, s.ID)
			series = append(series, s.sample())
		}
	}
	found := map[string]hold{}
	for _, drop := range shrink.Find(series) {
		found[ids[drop.Large]] = hold{id: ids[drop.Large], after: drop.After}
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
	s.ID = l.shownID(s.ID)
	for _, held := range slices.Backward(l.Held) {
		held.ID = l.shownID(held.ID)
		earlier := fmt.Sprintf("backup %s of %s", held.ID, held.Time.UTC().Format(time.DateTime+" MST"))
		switch {
		case s.Damaged || sequence(held.ID) >= sequence(s.ID):
		case s.size().IsFarSmallerThan(held.size()):
			return fmt.Sprintf("backup %s (%s) is far smaller than %s (%s)", s.ID, sizeOf(s), earlier, sizeOf(held))
		case s.sample().IsOtherVolume(held.sample()):
			return fmt.Sprintf("backup %s is of a new volume with the same name as the volume in %s", s.ID, earlier)
		case s.sample().HasStartedOver(held.sample()):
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
	own := list.histories.owned(list.Snapshots)
	last := own[len(own)-1]
	return r.putMark(ctx, snapshotPath(last.ID+confirmedSuffix))
}
