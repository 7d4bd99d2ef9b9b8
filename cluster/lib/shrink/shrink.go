// Package shrink decides which earlier copies of a volume are kept after the volume has shrunk. Volume replicas and
// backups follow the same rule.
package shrink

import "github.com/shoal-cluster/shoal/cluster/api"

// Event is a sudden drop in the size of a volume. Sizes do not tell a loss of data from a compaction, so an event
// stops nothing. It only makes the last copy from before the event worth keeping.
type Event struct{ Before, After api.DataSize }

// Between compares two consecutive copies of a volume. startedOver is true if the volume is known to have been empty
// between them: an application that initializes an empty volume can make it as large as it was.
func Between(before, after api.DataSize, startedOver bool) (e Event, hasShrunk bool) {
	if startedOver {
		after = api.DataSize{}
	}
	return Event{before, after}, after.IsFarSmallerThan(before)
}

// Selection has the positions of the events whose copies are kept. The positions need not differ.
type Selection struct {
	// Newest is the last event, which a user is most likely to undo.
	Newest int
	// Largest is the event that had the most data before it.
	Largest int
	// Deepest is the first of the events that left the least data. A compaction leaves the application's data
	// and a loss does not, so the compactions before and after a loss do not displace it.
	Deepest int
}

// Select chooses at most three of a volume's events, which are ordered oldest first.
func Select(events []Event) (s Selection) {
	for i, e := range events {
		s.Newest = i
		if weight(e.Before) > weight(events[s.Largest].Before) {
			s.Largest = i
		}
		if weight(e.After) < weight(events[s.Deepest].After)/2 {
			s.Deepest = i
		}
	}
	return s
}

// Keeps reports whether the copy of the event at a position is kept.
func (s Selection) Keeps(i int) bool { return i == s.Newest || i == s.Largest || i == s.Deepest }

// weight counts a disk block for each file, so that many small files matter, too.
func weight(s api.DataSize) int64 { return s.Bytes + 4096*s.Files }
