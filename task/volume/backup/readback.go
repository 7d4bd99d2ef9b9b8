package backup

import (
	"context"
	"errors"
	"math"
	"slices"
	"strconv"
	"time"
)

// ReadBackPeriod is the time in which successive calls of ReadBack read every pack once.
const ReadBackPeriod = 30 * 24 * time.Hour

// isDue reports whether the turn of a pack to be read back has come between two times. The random name of the pack gives
// it a fixed moment in each period, so nothing has to record what was read.
func (p *pack) isDue(since, until time.Time) bool {
	const period = int64(ReadBackPeriod / time.Second)
	fraction, _ := strconv.ParseUint(p.name[:8], 16, 32) // Names are hexadecimal.
	moment := int64(fraction) * period / (math.MaxUint32 + 1)
	wait := ((moment-since.Unix())%period + period) % period
	return wait < until.Unix()-since.Unix()
}

// ReadBack reads and verifies the packs whose turn has come between two times, and returns their size. It marks damaged
// packs, so that the next backup sends their data again, and then returns ErrDamaged.
func (r *Repository) ReadBack(ctx context.Context, since, until time.Time, progress func(Stats)) (int64, error) {
	x, err := r.loadIndex(ctx)
	if err != nil {
		return 0, err
	}
	var due []chunkID
	for _, p := range x.packs {
		if p.avoid || !p.isDue(since, until) {
			continue
		}
		for id, at := range p.chunks {
			if x.chunks[id] == at {
				due = append(due, id)
			}
		}
	}
	m := &meter{progress: progress}
	err = r.download(ctx, x, due, m, func(chunkID, []byte) error { return nil })
	return m.stats.Transferred, err
}

// Whole returns those of the snapshots whose data is all in packs that are not known to be damaged. It reads only their
// lists of files.
func (r *Repository) Whole(ctx context.Context, snapshots []Snapshot) (whole []Snapshot, _ error) {
	x, err := r.loadIndex(ctx)
	if err != nil {
		return nil, err
	}
	c := pruner{Repository: r, index: x, needed: map[chunkID]bool{}}
	for _, s := range snapshots {
		isWhole, err := c.markNeeded(ctx, s.ID)
		if err != nil && !errors.Is(err, ErrDamaged) && !errors.Is(err, ErrNoSnapshot) {
			return nil, err
		}
		if isWhole {
			whole = append(whole, s)
		}
	}
	return whole, nil
}

// Has reports whether the repository has a snapshot.
func (r *Repository) Has(ctx context.Context, id string) (bool, error) {
	names, err := r.listSnapshotFolder(ctx)
	return slices.Contains(names.ids, id), err
}
