package api

import (
	"slices"
	"time"
)

// DataIdentity identifies one generation of a volume's data. Nodes store it next to the data and next to each
// volume replica, so the cluster can find the newest data even if its own record is out of date.
//
// The leader starts a new generation whenever it decides which copy of the data is the volume: when the
// volume is moved, at a failover, when the volume or the cluster is restored, and when a user chooses a copy.
// The zero value means that the data has no identity.
type DataIdentity struct {
	ID         string    `json:",omitempty"`
	Generation uint64    `json:",omitempty"` // Generation numbers start at 1.
	Since      time.Time `json:",omitzero"`
	// Earlier lists the IDs of the generations that this generation has replaced, newest first. If the list
	// gets too long, IDs in the middle are dropped.
	Earlier []string `json:",omitempty"`
	// Origin is the ID of the first generation. A volume that is removed and created again gets a different Origin.
	Origin string `json:",omitempty"`
	// Line identifies the lineage of the data. It changes when the data does not continue the previous
	// generation, such as after a restore. The data of a volume replica from a different lineage is saved in the
	// trash before it is overwritten.
	Line string `json:",omitempty"`
}

const (
	// maxEarlier limits the length of DataIdentity.Earlier, because that list is stored in every task that
	// uses the volume.
	maxEarlier = 32
	// dataIDLength is the length of a generation's ID. It is long enough to distinguish the generations of
	// one volume.
	dataIDLength = 10
)

// IsUnset reports whether the data has no identity. The method is not named IsZero, because package leanjson
// would then fall back to the slower encoding/json for tasks.
func (d DataIdentity) IsUnset() bool { return d.ID == "" }

// Next returns a new generation of a volume's data that continues d and also replaces the given other generations.
func (d DataIdentity) Next(now time.Time, replaced ...DataIdentity) DataIdentity {
	next := DataIdentity{ID: NewID()[idLen-dataIDLength:], Generation: 1, Since: now.UTC(), Line: d.Line}
	all := slices.DeleteFunc(append([]DataIdentity{d}, replaced...), DataIdentity.IsUnset)
	add := func(id string) {
		if !slices.Contains(next.Earlier, id) {
			next.Earlier = append(next.Earlier, id)
		}
	}
	next.Origin = next.ID
	if len(all) > 0 {
		next.Origin = all[0].Origin
	}
	for _, old := range all {
		next.Generation = max(next.Generation, old.Generation+1)
		add(old.ID)
	}
	// Add the earlier generations of the current volume data (d) last, so that the ID of the data's first
	// generation stays at the end of the list.
	for _, old := range slices.Backward(all) {
		for _, id := range old.Earlier {
			add(id)
		}
	}
	if n := len(next.Earlier); n > maxEarlier {
		next.Earlier = append(next.Earlier[:maxEarlier-1], next.Earlier[n-1])
	}
	return next
}

// NextLine returns a new generation of a volume's data, like Next, but marks the generation as the start of a
// new lineage. It is used when the new data is not derived from the current data, such as after a restore.
func (d DataIdentity) NextLine(now time.Time, replaced ...DataIdentity) DataIdentity {
	next := d.Next(now, replaced...)
	next.Line = next.ID
	return next
}

// Related reports whether two generations of volume data have a common history.
func (d DataIdentity) Related(other DataIdentity) bool {
	if d.IsUnset() || other.IsUnset() {
		return false
	}
	return d.includes(other.ID) || slices.ContainsFunc(other.Earlier, d.includes)
}

func (d DataIdentity) includes(id string) bool { return d.ID == id || slices.Contains(d.Earlier, id) }

// Replaces reports whether d is a later generation of a volume's data that has superseded the generation
// given as the argument.
func (d DataIdentity) Replaces(other DataIdentity) bool {
	if slices.Contains(d.Earlier, other.ID) {
		return true
	}
	dropped := len(d.Earlier) == maxEarlier && other.Generation+maxEarlier/2 < d.Generation
	return dropped && d.Related(other)
}

// Misses reports whether the argument is a generation of the same volume's data that is neither d nor a
// generation that d has replaced. Such data is either newer than d or has diverged from d.
func (d DataIdentity) Misses(other DataIdentity) bool {
	return d.Related(other) && d.ID != other.ID && !d.Replaces(other)
}

// Adopt returns the generation identifier that a volume's data should have after the leader has assigned an
// identifier to it. The data keeps its current identifier, unless it has none or the assigned generation
// supersedes the current one, because the leader's record may be out of date.
func (d DataIdentity) Adopt(assigned DataIdentity) DataIdentity {
	if d.IsUnset() || assigned.Replaces(d) {
		return assigned
	}
	return d
}

// FoundData is one copy of a volume's data that was found on a node.
type FoundData struct {
	NodeID  string
	Data    DataIdentity
	Replica bool `json:",omitempty"`
}

// ReplicaFacts is the state of a volume replica, as found by the node that holds the replica.
type ReplicaFacts struct {
	Complete bool         `json:",omitempty"`
	Data     DataIdentity `json:",omitzero"`
	// At is the time when the source volume had this data. It is zero if the time is unknown, or if the data
	// does not correspond to a single point in time.
	At time.Time `json:",omitzero"`
	// Final is set if the home node has stopped in order, and this replica has all its writes. The home node then starts
	// no writer of the volume until a manager tells it to. The next transfer clears Final.
	Final bool `json:",omitempty"`
}
