package backup

import (
	"context"
	"encoding/binary"
	"path"
)

const (
	packSize  = 16 << 20
	maxObject = 64 << 20 // more than any object that is read whole; a target may report any size
	nameSize  = 16       // random bytes in the names of packs, indexes and locks
	rowSize   = len(chunkID{}) + 4
)

// pack is an object with many sealed chunks, then its sealed table, then the length of that.
type pack struct {
	name  string
	size  int64
	table []byte // the ID and the sealed length of each chunk; nil if it cannot be read
	avoid bool   // it is damaged or about to be removed: new snapshots must not need it
}

func (p *pack) path() string { return path.Join(packFolder, p.name) }

// location is where a sealed chunk is.
type location struct {
	pack           *pack
	offset, length uint32
}

func (l location) end() uint32 { return l.offset + l.length }

// chunks iterates over the table.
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

// appendTable completes the object of a pack whose chunks are in data.
func (p *pack) appendTable(data []byte, k *keys) []byte {
	sealed := k.seal(p.path(), p.table)
	data = binary.BigEndian.AppendUint32(append(data, sealed...), uint32(len(sealed)))
	p.size = int64(len(data))
	return data
}

// readTable reads the table at the end of a pack. It leaves that of a damaged pack nil.
func (r *Repository) readTable(ctx context.Context, p *pack) error {
	const usual = 4 << 10 // enough for a pack of large chunks, which saves a request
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

// markAvoided tells all later backups not to need a pack.
func (r *Repository) markAvoided(ctx context.Context, p *pack) error {
	return r.putMark(ctx, path.Join(avoidFolder, p.name))
}
