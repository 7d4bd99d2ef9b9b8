package backups

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
	"github.com/shoal-cluster/shoal/cluster/lib/backuprules"
	"github.com/shoal-cluster/shoal/cluster/lib/moments"
	"github.com/shoal-cluster/shoal/cluster/store"
	"github.com/shoal-cluster/shoal/service/health"
)

// This file decides between the scheduled backups and the moments of a continuous backup.

// sortedIn returns backups with moments among them, each before the first backup that has ended later.
func sortedIn(all, newest []Backup) []Backup {
	all = slices.Clone(all)
	for _, m := range newest {
		i := len(all)
		for i > 0 && all[i-1].At().After(m.At()) {
			i--
		}
		all = slices.Insert(all, i, m)
	}
	return all
}

// expectOwnTimeline tells an index what the cluster with the state v, which may be nil, has stored in an archive.
func expectOwnTimeline(index *moments.Index, archive Archive, v *store.View) {
	if v == nil {
		return
	}
	for t := range v.FullBackupTargets.All() {
		if t.Continuous != nil && t.Repository == archive.ID() {
			index.Expect(ownHistory(v), t.Continuous.Timeline)
		}
	}
}

// readMoment returns the moment with an ID. all has the scheduled backups.
func readMoment(ctx context.Context, archive Archive, id string, all []Backup) (Backup, error) {
	m, err := archive.ReadMoment(ctx, id)
	if err != nil {
		return Backup{}, err
	}
	b, err := backupOf(m)
	return b.withNewerData(ownedBy(m.History, all)), err
}

// chooseInHistory returns the backup or the moment that a request without an ID asks for. all has the scheduled backups of
// the history.
func chooseInHistory(
	ctx context.Context, archive Archive, index *moments.Index, h backuprules.History, all []Backup, r api.RestoreRequest,
) (Backup, error) {
	scheduled, noScheduled := findBackup(all, r)
	m, isFound, err := index.Find(ctx, moments.Query{History: h, At: r.At, Affects: func(g api.TimelineGap) bool { return g.AffectsStack(r.Stack) }})
	hasScheduled := noScheduled == nil
	if gap, isGap := errors.AsType[*moments.GapError](err); isGap {
		if hasScheduled && gap.HasEndedBefore(scheduled.oldestData()) {
			return scheduled, nil
		}
		// The scheduled backup comes first, so that a damaged moment cannot prevent its restore.
		var candidates []Backup
		if hasScheduled {
			candidates = append(candidates, scheduled)
		}
		if b, err := backupOf(gap.Before); err == nil && !gap.Before.At.IsZero() {
			candidates = append(candidates, b.withNewerData(all))
		}
		return chooseInGap(ctx, archive, gap, candidates, r)
	}
	switch {
	case err != nil:
		return Backup{}, fmt.Errorf("%w: choose another backup with --at", err)
	case !isFound, hasScheduled && scheduled.oldestData().After(m.At):
		return scheduled, noScheduled
	}
	b, err := backupOf(m)
	return b.withNewerData(all), err
}

// chooseInGap returns the first candidate that stands for the time of a request.
func chooseInGap(ctx context.Context, archive Archive, gap *moments.GapError, candidates []Backup, r api.RestoreRequest) (Backup, error) {
	var offers []moments.Offer
	for _, b := range candidates {
		offer, err := offerOf(ctx, archive, b, r)
		if err != nil {
			return Backup{}, fmt.Errorf("%w; read backup %s: %w", gap, b.ID, err)
		}
		if offer.StandsFor(r.At) {
			return b, nil
		}
		offers = append(offers, offer)
	}
	return Backup{}, gap.Refusal(r.At, "--at", offers...)
}

// offerOf describes what a request would restore from a backup. Only the saved state knows which data belongs to a stack.
func offerOf(ctx context.Context, archive Archive, b Backup, r api.RestoreRequest) (moments.Offer, error) {
	if r.Stack == "" {
		return moments.Offer{ID: b.ID, Until: b.oldestData(), IsPartial: len(b.Absent) > 0, IsMoment: b.moment != nil}, nil
	}
	offer := moments.Offer{ID: b.ID, Until: b.At(), IsMoment: b.moment != nil}
	err := readState(ctx, archive, b.stateID(), func(saved *store.Store, _ *bufio.Reader) error {
		p, refused := planStack(saved.View(), b, api.RestoreRequest{Stack: r.Stack}, false)
		offer.IsPartial = refused != nil
		if !offer.IsPartial {
			for _, d := range p.data {
				offer.Until = earliest(offer.Until, d.saved.At)
			}
		}
		return nil
	})
	return offer, err
}

// oldestData returns the time at which the first data of a backup was read.
func (b Backup) oldestData() time.Time {
	oldest := b.At()
	for _, d := range b.Data {
		if d.At.Before(oldest) {
			oldest = d.At
		}
	}
	return oldest
}

// withNewerData returns a moment in which the groups that the continuous backup was behind with have their data from a
// scheduled backup, if that data is newer. So a volume that never fits into a short pause is not restored older than without
// the continuous backup.
func (b Backup) withNewerData(scheduled []Backup) Backup {
	for _, other := range scheduled {
		for _, d := range other.Data {
			had, isSaved := b.data(d.Name)
			isBehind := isSaved && had.IsEarlier || !isSaved && slices.Contains(b.Absent, d.Name)
			if isBehind && d.At.After(had.At) && !d.At.After(b.At()) {
				b.takeGroup(other, d.Group)
			}
		}
	}
	return b
}

func (b *Backup) takeGroup(from Backup, group string) {
	for _, d := range from.Data {
		if d.Group != group {
			continue
		}
		d.IsEarlier = true
		b.Data = append(slices.DeleteFunc(slices.Clone(b.Data), func(o Data) bool { return o.Name == d.Name }), d)
		b.Absent = slices.DeleteFunc(slices.Clone(b.Absent), func(name string) bool { return name == d.Name })
	}
}

// momentNotes says what a user should know about the moment that a request has chosen.
func momentNotes(b Backup, index *moments.Index, r api.RestoreRequest) (notes []string) {
	if b.moment == nil {
		return nil
	}
	newest := index.NewestOf(b.history().Name())
	if newest.At.Equal(b.At()) && r.At.Sub(b.At()) > api.MomentAccuracy {
		notes = append(notes, fmt.Sprintf("the newest moment is of %s: either nothing has changed since, or later changes have not reached the target",
			health.TimeToCopy(b.ID, b.At()).Format(timeFormat)))
	}
	for _, stack := range b.Deploying {
		if r.Stack == "" || r.Stack == stack {
			notes = append(notes, fmt.Sprintf(`stack %s was being deployed at this moment, so its data may be newer than its code: `+
				`"shoal backup ls %s" shows when its releases began`, stack, r.Target.URL))
		}
	}
	return notes
}
