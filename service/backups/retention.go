package backups

import (
	"fmt"
	"slices"
	"time"

	"shoal/cluster/api"
)

// selection is what a retention does to the backups of an archive.
type selection struct {
	kept   []Backup
	remove []string
	// shrunk names the data for which a backup is kept in addition, because the data has since become far smaller.
	shrunk []string
}

// selectBackups applies a retention to backups, which are sorted with the oldest first. It selects among the complete
// backups, and again among all. So an incomplete backup never pushes out a complete one, and incomplete ones do not pile up.
// The same holds for backups that a deployment has overtaken.
func selectBackups(all []Backup, keep api.Retention, now time.Time) (s selection) {
	isKept := map[string]bool{}
	markTiers(isKept, all, keep)
	markTiers(isKept, slices.DeleteFunc(slices.Clone(all), func(b Backup) bool { return !b.isComplete() }), keep)
	markTiers(isKept, slices.DeleteFunc(slices.Clone(all), func(b Backup) bool { return !b.isConsistent() }), keep)
	for i := 1; i < len(all); i++ {
		if now.Sub(all[i-1].At()) > api.DefaultTrashTime && now.Sub(all[i].At()) > api.DefaultTrashTime {
			continue
		}
		for _, name := range shrunkBetween(all[i-1], all[i]) {
			isKept[all[i-1].ID] = true
			if hasNotGrownBack(name, all[i-1], all[len(all)-1]) && !slices.Contains(s.shrunk, name) {
				s.shrunk = append(s.shrunk, name)
			}
		}
	}
	for _, b := range all {
		if isKept[b.ID] {
			s.kept = append(s.kept, b)
		} else {
			s.remove = append(s.remove, b.ID)
		}
	}
	return s
}

// markTiers marks the newest backup, and the last backup of each of the most recent periods that have one. Periods are in UTC.
func markTiers(isKept map[string]bool, all []Backup, keep api.Retention) {
	formatted := func(layout string) func(Backup) string {
		return func(b Backup) string { return b.At().UTC().Format(layout) }
	}
	tiers := []struct {
		count  int
		period func(Backup) string
	}{
		{max(keep.Last, 1), func(b Backup) string { return b.ID }},
		{keep.Hourly, formatted("2006-01-02 15")},
		{keep.Daily, formatted(time.DateOnly)},
		{keep.Weekly, func(b Backup) string { return fmt.Sprint(b.At().UTC().ISOWeek()) }},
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

// shrunkBetween returns the names of the data that is far smaller in a backup than in an earlier one.
func shrunkBetween(earlier, later Backup) (names []string) {
	for _, d := range later.Data {
		if was, ok := earlier.data(d.Name); ok && !d.MayShrink && d.Size.IsFarSmallerThan(was.Size) {
			names = append(names, d.Name)
		}
	}
	return names
}

func hasNotGrownBack(name string, large, latest Backup) bool {
	return slices.Contains(shrunkBetween(large, latest), name)
}
