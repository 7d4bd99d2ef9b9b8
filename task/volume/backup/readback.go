package backup

import (
	"context"
	"errors"
	"math"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"
)

// ReadBackPeriod is the time in which successive calls of ReadBack read every pack once.
const ReadBackPeriod = 30 * 24 * time.Hour

// isDue reports whether the turn of a pack to be read back has come between two times. The random name of the pack gives
// it a fixed moment in each period, so nothing has to record what was read.
func (p *pack) isDue(since, until time.Time) bool {
	fraction, _ := strconv.ParseUint(p.name[:8], 16, 32) // Names are hexadecimal.
	return isTurn(uint32(fraction), since, until)
}

// isTurn reports whether the moment at a fraction of each period lies between two times.
func isTurn(fraction uint32, since, until time.Time) bool {
	const period = int64(ReadBackPeriod / time.Second)
	moment := int64(fraction) * period / (math.MaxUint32 + 1)
	wait := ((moment-since.Unix())%period + period) % period
	return wait < until.Unix()-since.Unix()
}

// ReadBack reads and verifies the packs whose turn has come between two times, and returns their size. If they have more
// than maxBytes, it reads a random part. It marks damaged packs, so that the next backup sends their data again, and then
// returns ErrDamaged.
func (r *Repository) ReadBack(
	ctx context.Context, since, until time.Time, maxBytes int64, progress func(Stats),
) (read int64, isPartial bool, _ error) {
	m := &meter{progress: progress}
	if r.options.Volume == ChangesName {
		isPartial, err := r.readBackSegments(ctx, since, until, maxBytes, m)
		return m.stats.Transferred, isPartial, err
	}
	x, err := r.loadIndex(ctx)
	if err != nil {
		return 0, false, err
	}
	var due []chunkID
	for _, i := range rand.Perm(len(x.packs)) {
		p := x.packs[i]
		if p.avoid || !p.isDue(since, until) {
			continue
		}
		for id, at := range p.chunks {
			maxBytes -= int64(at.length) // Duplicates count, too, because a read may span them.
			if maxBytes >= 0 && x.chunks[id] == at {
				due = append(due, id)
			}
		}
	}
	err = r.download(ctx, x, due, m, func(chunkID, []byte) error { return nil })
	return m.stats.Transferred, maxBytes < 0, err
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
			if ctx.Err() != nil || slices.ContainsFunc(x.packs, func(p *pack) bool { return p.avoid }) {
				return nil, err
			}
			isWhole = true // The target refuses the download, but no pack is known to be damaged.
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
