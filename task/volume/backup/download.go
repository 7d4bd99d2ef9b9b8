package backup

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"sync"
	"syscall"

	"golang.org/x/sync/errgroup"
)

const (
	maxRead = 8 << 20
	maxGap  = 256 << 10 // downloading this many unneeded bytes between two chunks is faster than sending another request
)

// read is a range of neighboring chunks in a pack file that is downloaded with a single request.
type read struct {
	location
	ids []chunkID
}

// planReads returns the reads that download each chunk exactly once, and the IDs of the chunks that are not
// in any pack. Packs are read in the order in which they are first needed, so that restored files are written
// mostly from start to end.
func (x *index) planReads(ids []chunkID) (reads []read, missing []chunkID) {
	var packs []*pack
	byPack := map[*pack][]chunkID{}
	for _, id := range ids {
		at, ok := x.chunks[id]
		if !ok {
			missing = append(missing, id)
			continue
		}
		if byPack[at.pack] == nil {
			packs = append(packs, at.pack)
		}
		byPack[at.pack] = append(byPack[at.pack], id)
	}
	for _, p := range packs {
		slices.SortFunc(byPack[p], func(a, b chunkID) int { return cmp.Compare(x.chunks[a].offset, x.chunks[b].offset) })
		for i, id := range slices.Compact(byPack[p]) {
			at := x.chunks[id]
			if i == 0 || at.offset-reads[len(reads)-1].end() > maxGap || at.end()-reads[len(reads)-1].offset > maxRead {
				reads = append(reads, read{location: at})
			}
			last := &reads[len(reads)-1]
			last.length, last.ids = at.end()-last.offset, append(last.ids, id)
		}
	}
	return reads, missing
}

// isLost reports whether a read error means that the object is missing or is stored on a bad disk sector.
func isLost(err error) bool { return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.EIO) }

// damageError is the error returned when a download could not retrieve all chunks.
type damageError struct {
	lost  []chunkID
	packs []string // paths of the packs that contain lost chunks; any other lost chunks are not in any pack
	from  string   // path of the folder that contains the packs
	// unmarked is the error that prevented a damaged pack from being marked as one that later backups must avoid.
	unmarked error
}

func (d *damageError) Unwrap() error { return ErrDamaged }

func (d *damageError) Error() string {
	if d.unmarked != nil {
		return fmt.Sprintf("%s, and later backups may still use it: %v", d.describe(), d.unmarked)
	}
	return d.describe()
}

func (d *damageError) describe() string {
	switch len(d.packs) {
	case 0:
		return fmt.Sprintf("%s: a pack is missing from %s, or has no readable table", ErrDamaged, d.from)
	case 1:
		return fmt.Sprintf("%s: %s has wrong data", ErrDamaged, d.packs[0])
	}
	return fmt.Sprintf("%s: %s and %d more packs have wrong data", ErrDamaged, d.packs[0], len(d.packs)-1)
}

// download calls the use function with the verified data of each distinct chunk, concurrently and in any
// order. The download continues after it finds damage, so that all damaged packs are marked and the next
// backup avoids them. use must not keep the data.
func (r *Repository) download(ctx context.Context, x *index, ids []chunkID, m *meter, use func(chunkID, []byte) error) error {
	reads, lost := x.planReads(ids)
	var mu sync.Mutex
	bad := map[string]*pack{}
	group, groupCtx := errgroup.WithContext(ctx)
	group.SetLimit(maxConcurrentReads)
	for _, read := range reads {
		group.Go(func() error {
			holder := cmp.Or(read.pack.changes, r)
			data, err := holder.store.Get(groupCtx, read.pack.path(), int64(read.offset), int64(read.length))
			if err != nil && !isLost(err) {
				return err
			}
			if err == nil {
				defer r.store.Recycle(data)
			}
			m.add(0, len(data))
			for _, id := range read.ids {
				at := x.chunks[id]
				sealed := data[min(int(at.offset-read.offset), len(data)):min(int(at.end()-read.offset), len(data))]
				if isDamaged, err := holder.keys.useChunk(id, sealed, use); isDamaged {
					mu.Lock()
					lost, bad[holder.store.path(at.pack.path())] = append(lost, id), at.pack
					mu.Unlock()
				} else if err != nil {
					return err
				}
			}
			return nil
		})
	}
	err := group.Wait()
	var unmarked error
	for _, p := range bad {
		p.avoid = true
		if r.isOurs && p.changes == nil {
			unmarked = cmp.Or(unmarked, r.markAvoided(ctx, p))
		}
	}
	if err == nil && len(lost) > 0 {
		return &damageError{lost: lost, packs: slices.Sorted(maps.Keys(bad)), from: r.store.path(packFolder), unmarked: unmarked}
	}
	return err
}
