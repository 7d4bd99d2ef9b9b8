package backuprules

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// Backup is what the rules need to know about a backup. Lists of backups have the oldest first.
type Backup struct {
	ID      string
	At      time.Time
	History History
	// Node is the hostname of the node that has saved the backup.
	Node string
	// Every is the interval of the schedule at that time, or 0.
	Every   time.Duration
	Quality Quality
	// IsHeld is true if the backup is kept in addition to the retention, for example because data has shrunk after it.
	IsHeld bool
}

// IsUpTo reports whether --at may choose a backup for a time. The zero time stands for the newest backup.
func (b Backup) IsUpTo(at time.Time) bool {
	// A time that a user has copied from a list has no fractions of a second.
	return at.IsZero() || !b.At.Truncate(time.Second).After(at)
}

// Sequence returns the number with which the ID of a backup begins. It counts the backups of all histories.
func Sequence(id string) uint64 {
	number, _, _ := strings.Cut(id, "-")
	n, err := strconv.ParseUint(number, 10, 63)
	if err != nil {
		return 0
	}
	return n
}

// Quality says how well a backup restores. A backup never replaces a better one.
type Quality int

// These are the qualities, from the best to the worst.
const (
	Consistent Quality = iota
	Overtaken          // A deployment ran during the backup.
	Incomplete         // Something could not be saved.
	Damaged            // The backup does not count. A later backup may repair it, so it stays while older backups do.
)

// Policy says which backups a cluster keeps.
type Policy struct {
	Keep    api.Retention
	History History
	Now     time.Time
	// TakeOver applies the retention to the backups of other histories, too.
	TakeOver bool
	// IsStrict gives up the backups that are kept only as a precaution, to free a full target.
	IsStrict bool
}

// Kept returns the IDs of the backups that must not be removed.
func (p Policy) Kept(all []Backup) map[string]bool {
	isKept := map[string]bool{}
	p.markRetained(isKept, filter(all, p.History.Owns))
	if p.TakeOver {
		p.markRetained(isKept, all)
	}
	newest := NewestOfEach(all)
	for _, b := range all {
		if b.IsHeld && !p.IsStrict || !p.TakeOver && p.isNeededByOthers(b, newest) {
			isKept[b.ID] = true
		}
	}
	return isKept
}

func (p Policy) isNeededByOthers(b Backup, newest []Backup) bool {
	restoredAt, isAncestor := p.History.branchedFrom(b.History)
	switch {
	case !p.History.Owns(b):
		return true
	case !isAncestor:
		return false
	}
	// Right after a restore, the original cluster has had no time to show that it is still running.
	mayContinue := p.Now.Sub(restoredAt) < b.silenceLimit() && !p.IsStrict
	return mayContinue || p.History.isContinued(b, newest, p.Now)
}

// markRetained applies the retention once for each quality. So worse backups neither push out better ones, nor pile up.
func (p Policy) markRetained(isKept map[string]bool, all []Backup) {
	for worst := Consistent; worst < Damaged; worst++ {
		markTiers(isKept, filter(all, func(b Backup) bool { return b.Quality <= worst }), p.Keep)
	}
	counted := 0
	for _, b := range slices.Backward(all) {
		if b.Quality != Damaged {
			counted++
		} else if counted < p.Keep.Last {
			isKept[b.ID] = true
		}
	}
}

func filter(all []Backup, isWanted func(Backup) bool) []Backup {
	return slices.DeleteFunc(slices.Clone(all), func(b Backup) bool { return !isWanted(b) })
}

// markTiers marks the newest backup, and the last backup of each of the most recent periods that have one. Periods are in UTC.
func markTiers(isKept map[string]bool, all []Backup, keep api.Retention) {
	formatted := func(layout string) func(Backup) string {
		return func(b Backup) string { return b.At.UTC().Format(layout) }
	}
	tiers := []struct {
		count  int
		period func(Backup) string
	}{
		{max(keep.Last, 1), func(b Backup) string { return b.ID }},
		{keep.Hourly, formatted("2006-01-02 15")},
		{keep.Daily, formatted(time.DateOnly)},
		{keep.Weekly, func(b Backup) string { return fmt.Sprint(b.At.UTC().ISOWeek()) }},
		{keep.Monthly, formatted("2006-01")},
		{keep.Yearly, formatted("2006")},
	}
	for _, tier := range tiers {
		seen := map[string]bool{}
		for _, b := range slices.Backward(all) {
			if period := tier.period(b); !seen[period] && len(seen) < tier.count {
				seen[period], isKept[b.ID] = true, true
			}
		}
	}
}
