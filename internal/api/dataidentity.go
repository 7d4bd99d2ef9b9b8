package api

import (
	"slices"
	"time"
)

// DataIdentity identifies one generation of a volume's data. Nodes store it next to the data and its
// replicas, so the cluster can find the newest data even if its own record is out of date.
//
// The leader starts a new generation whenever it decides which data is the volume: at a move, a failover,
// a restore of the volume or of the cluster, and when a user chooses. The zero value means that the data has
// no identity, for example because release fffd74c wrote it.
type DataIdentity struct {
	ID         string    `json:",omitempty"`
	Generation uint64    `json:",omitempty"` // counts from 1
	Since      time.Time `json:",omitzero"`
	// Earlier lists the IDs of the generations that this one has replaced, newest first. If there are too
	// many, those in the middle are dropped.
	Earlier []string `json:",omitempty"`
	// Origin is the ID of the first generation. A volume that is removed and created again has another one.
	Origin string `json:",omitempty"`
	// Line changes when the data does not continue the previous generation, such as after a restore. A
	// replica of another line is moved to the trash instead of being overwritten.
	Line string `json:",omitempty"`
}

const (
	// maxEarlier limits DataIdentity.Earlier, which every task with the volume carries.
	maxEarlier = 32
	// dataIDLength is enough to tell apart the generations of one volume.
	dataIDLength = 10
)

// IsUnset reports whether the data has no identity. It is not named IsZero, because package leanjson would then
// leave tasks to the slower encoding/json.
func (d DataIdentity) IsUnset() bool { return d.ID == "" }

// Next returns a generation that continues d, and that also replaces some other generations.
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
	// The ancestors of d come last, so that its first generation stays at the end.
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

// NextLine is like Next, for data that does not continue d.
func (d DataIdentity) NextLine(now time.Time, replaced ...DataIdentity) DataIdentity {
	next := d.Next(now, replaced...)
	next.Line = next.ID
	return next
}

// Related reports whether two generations have a common history.
func (d DataIdentity) Related(other DataIdentity) bool {
	if d.IsUnset() || other.IsUnset() {
		return false
	}
	return d.includes(other.ID) || slices.ContainsFunc(other.Earlier, d.includes)
}

func (d DataIdentity) includes(id string) bool { return d.ID == id || slices.Contains(d.Earlier, id) }

// Replaces reports whether d is a later generation that has taken the place of other.
func (d DataIdentity) Replaces(other DataIdentity) bool {
	if slices.Contains(d.Earlier, other.ID) {
		return true
	}
	dropped := len(d.Earlier) == maxEarlier && other.Generation+maxEarlier/2 < d.Generation
	return dropped && d.Related(other)
}

// Misses reports whether other is data of the same volume that d knows nothing about. Such data is either
// newer than d, or has diverged from it.
func (d DataIdentity) Misses(other DataIdentity) bool {
	return d.Related(other) && d.ID != other.ID && !d.Replaces(other)
}

// Adopt returns the identity that data has after the leader has assigned one to it. Data keeps its own
// identity unless the assigned one replaces it, because the leader's record may be out of date.
func (d DataIdentity) Adopt(assigned DataIdentity) DataIdentity {
	if d.IsUnset() || assigned.Replaces(d) {
		return assigned
	}
	return d
}

// FoundData is one set of a volume's data on a node.
type FoundData struct {
	NodeID  string
	Data    DataIdentity
	Replica bool `json:",omitempty"`
}

// ReplicaFacts is what a node finds of its replica of a volume.
type ReplicaFacts struct {
	Complete bool         `json:",omitempty"`
	Data     DataIdentity `json:",omitzero"`
	At       time.Time    `json:",omitzero"` // when its source had this data; zero if that is unknown, or was no single moment
}
