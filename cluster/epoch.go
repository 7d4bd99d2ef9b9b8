package cluster

import "time"

// Epoch numbers the successive raft groups of a cluster. A new epoch begins when a backup is restored, or
// when a manager forces a new cluster without the other managers. Nodes use the highest epoch that they know
// of, and managers reject raft messages from any other epoch. The epoch is stored in the upper bits of the
// raft term, so every manager in the group has it.
//
// The value of an epoch is the time at which its raft group began, because time is the only thing that two
// managers can compare without knowing about each other. A stored epoch can also be a count of
// recoveries, or a random number above that range for a restored backup. Clusters keep such epochs until their next
// recovery.
type Epoch uint64

const (
	// electionBits is the number of lower bits of a raft term that count the elections within an epoch.
	electionBits = 28
	// timeBits is the number of bits of an epoch that hold its start time.
	timeBits = 34
	timeUnit = time.Second / 8 // With this unit, the time bits cover 68 years.
	// lastTime is the highest start time that a raft epoch (a generation of the raft group) can take from the
	// clock. The limit leaves room for later epochs even if the clock is set far into the future.
	lastTime = 1<<timeBits - 1<<20

	randomKind = 2 << timeBits // marks the random epochs of restored backups, which are only read
	timedKind  = 3 << timeBits
)

// firstEpoch is the reference time from which time-based epochs are counted. It is earlier than all of them.
var firstEpoch = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// EpochOf returns the epoch of a raft term.
func EpochOf(term uint64) Epoch { return Epoch(term >> electionBits) }

// NextEpoch returns an epoch that begins now. The result is higher than all given epochs, even if the clock is wrong.
func NextEpoch(now time.Time, others ...Epoch) Epoch {
	next := timedKind + Epoch(min(max(0, now.Sub(firstEpoch)/timeUnit), lastTime))
	for _, e := range others {
		next = max(next, e+1)
	}
	return next
}

func (e Epoch) term() uint64 { return uint64(e) << electionBits }

// ReplacedBy reports whether the other epoch supersedes this epoch. A randomly chosen epoch is never
// superseded, because its position in time is unknown and it may be the epoch of the only remaining managers.
func (e Epoch) ReplacedBy(other Epoch) bool { return e < other && e&timedKind != randomKind }
