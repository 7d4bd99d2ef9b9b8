package backups

import (
	"maps"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/backuprules"
	"github.com/shoal-cluster/shoal/cluster/lib/shrink"
)

// selection is what a retention does to the backups of an archive.
type selection struct {
	kept   []Backup
	remove []string
	// shrunk names the data for which a backup is kept in addition, because the data has since become far smaller.
	shrunk []string
}

// selectBackups applies a policy to backups, which are sorted with the oldest first.
func selectBackups(all []Backup, p backuprules.Policy) selection {
	isHeld, shrunk := findHolds(ownedBy(p.History, all), p.Now)
	described := forRules(all)
	for i := range described {
		described[i].IsHeld = isHeld[described[i].ID]
	}
	s := selection{shrunk: shrunk}
	isKept := p.Kept(described)
	for _, b := range all {
		if isKept[b.ID] {
			s.kept = append(s.kept, b)
		} else {
			s.remove = append(s.remove, b.ID)
		}
	}
	return s
}

// savedData is the snapshot of a volume together with its backup.
type savedData struct {
	Data
	in *Backup
}

func (d Data) sample() shrink.Sample {
	return shrink.Sample{Size: d.Size, Origin: d.Origin, Emptied: d.Emptied}
}

// findHolds returns the IDs of the backups after which a volume has recently shrunk or started over, and the names of the
// volumes that are still far smaller.
func findHolds(all []Backup, now time.Time) (isHeld map[string]bool, shrunk []string) {
	saved := map[string][]savedData{}
	samples := map[string][]shrink.Sample{}
	for i, b := range all {
		for _, d := range b.Data {
			saved[d.Name] = append(saved[d.Name], savedData{Data: d, in: &all[i]})
			samples[d.Name] = append(samples[d.Name], d.sample())
		}
	}
	isHeld = map[string]bool{}
	for _, name := range slices.Sorted(maps.Keys(saved)) {
		for _, drop := range shrink.Find(samples[name]) {
			large, small := saved[name][drop.Large], saved[name][drop.Small]
			if !isHolding(large, small, now) {
				continue
			}
			isHeld[large.in.ID] = true
			if latest, ok := all[len(all)-1].data(name); ok && !latest.MayShrink && latest.Size.IsFarSmallerThan(large.Size) {
				shrunk = append(shrunk, name)
			}
		}
	}
	return isHeld, slices.Compact(shrunk)
}

// isHolding reports whether the drop between two snapshots is recent enough to keep the earlier one.
func isHolding(large, small savedData, now time.Time) bool {
	noticed := small.StartedOverAt
	if small.Size.IsFarSmallerThan(large.Size) {
		noticed = small.in.At()
	}
	return !small.MayShrink && min(now.Sub(noticed), now.Sub(large.in.At())) <= api.DefaultTrashTime
}

// startedOverAt returns Data.StartedOverAt for a new snapshot.
func startedOverAt(d Data, earlier []Backup) time.Time {
	for _, b := range slices.Backward(earlier) {
		was, ok := b.data(d.Name)
		switch {
		case !ok:
		case d.sample().HasStartedOver(was.sample()):
			return d.At
		default:
			return was.StartedOverAt
		}
	}
	return time.Time{}
}
