package backup

import (
	"context"
	"encoding/binary"
	"path"
)

const (
	packSize = 16 << 20
	// limit that is larger than any object that is read in full; needed because a backup target may report any size
	maxObject = 64 << 20
	nameSize  = 16 // number of random bytes in the names of packs, index objects and locks
	rowSize   = len(chunkID{}) + 4
)

// pack is a stored object that contains many encrypted chunks, followed by an encrypted table of those
// chunks, followed by the length of that table.
type pack struct {
	name  string
	size  int64
	table []byte // the ID and the encrypted length of each chunk; nil if the table cannot be read
	avoid bool   // true if the pack is damaged or about to be removed, so new snapshots must not refer to it
	// changes is set for an object of a segment, whose frames are read like chunks. name is then its path in that repository.
	changes *Repository
}

func (p *pack) path() string {
	if p.changes != nil {
		return p.name
	}
	return path.Join(packFolder, p.name)
}

// location is the position of an encrypted chunk in a pack.
type location struct {
	pack           *pack
	offset, length uint32
}

func (l location) end() uint32 { return l.offset + l.length }

// chunks iterates over the IDs and locations of the chunks in the pack's table.
func (p *pack) chunks(yield func(chunkID, location) bool) {
	at := location{pack: p}
	for rest := p.table; len(rest) >= rowSize; rest = rest[rowSize:] {
		at.offset, at.length = at.end(), binary.BigEndian.Uint32(rest[len(chunkID{}):])
		if !yield(chunkID(rest), at) {
			return
		}
	}
}

func (p *pack) addRow(id chunkID, length int) {
	p.table = binary.BigEndian.AppendUint32(append(p.table, id[:]...), uint32(length))
}

// appendTable completes a pack object by appending the encrypted chunk table and its length to data, which
// contains the pack's chunks.
func (p *pack) appendTable(data []byte, k *keys) []byte {
	sealed := k.seal(p.path(), p.table)
	data = binary.BigEndian.AppendUint32(append(data, sealed...), uint32(len(sealed)))
	p.size = int64(len(data))
	return data
}

// readTable reads the chunk table at the end of a pack. If the pack is damaged, p.table stays nil.
func (r *Repository) readTable(ctx context.Context, p *pack) error {
	const usual = 4 << 10 // enough bytes for the whole table of a pack with large chunks, which saves a second request
	for want := min(usual, p.size); want >= 4 && want <= min(p.size, maxObject); {
		tail, err := r.store.Get(ctx, p.path(), p.size-want, want)
		if err != nil && !isLost(err) {
			return err
		}
		if int64(len(tail)) != want {
			break
		}
		need := int64(binary.BigEndian.Uint32(tail[want-4:])) + 4
		if need <= want {
			p.table, _ = r.keys.open(p.path(), tail[want-need:want-4])
			break
		}
		want = need
	}
	return nil
}

// markAvoided writes a marker that tells all later backups not to refer to the data in a pack.
func (r *Repository) markAvoided(ctx context.Context, p *pack) error {
	return r.putMark(ctx, path.Join(avoidFolder, p.name))
}
