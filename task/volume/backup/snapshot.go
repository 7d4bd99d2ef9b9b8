package backup

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"
)

// Latest stands for the ID of the last snapshot.
const Latest = "latest"

// Snapshot describes a volume at one point in time.
type Snapshot struct {
	// ID is a number that counts up, so that the order depends on no clock, and a random part.
	ID     string
	Time   time.Time
	Node   string            `json:",omitempty"`
	Labels map[string]string `json:",omitempty"`
	Files  int               // of all kinds, without the top directory
	Bytes  int64             // of data, without holes
	Added  int64             // bytes of the packs that this backup sent
	// Damaged means that the record cannot be read, and only ID is set.
	Damaged bool `json:",omitempty"`
}

// record is the content of a snapshot's object.
type record struct {
	Snapshot
	Manifest []byte // the IDs of the manifest's chunks
}

const idRandomSize = 4

// sequence returns the number in a snapshot's ID, or 0 for other names.
func sequence(id string) uint64 {
	number, random, _ := strings.Cut(id, "-")
	if n, err := strconv.ParseUint(number, 10, 63); err == nil && isName(random, idRandomSize) {
		return n
	}
	return 0
}

func snapshotPath(id string) string { return path.Join(snapshotFolder, id) }

// snapshotNames is the content of the folder of snapshots.
type snapshotNames struct {
	ids       []string // oldest first
	confirmed []string // the IDs that Confirm has marked
	litter    []string // the remains of interrupted writes
}

func (r *Repository) listSnapshotFolder(ctx context.Context) (names snapshotNames, _ error) {
	objects, err := r.store.List(ctx, snapshotFolder)
	for _, o := range objects {
		id, isMark := strings.CutSuffix(o.Name, confirmedSuffix)
		switch {
		case isTemporary(o):
			names.litter = append(names.litter, snapshotPath(o.Name))
		case sequence(id) == 0:
		case isMark:
			names.confirmed = append(names.confirmed, id)
		default:
			names.ids = append(names.ids, id)
		}
	}
	slices.SortStableFunc(names.ids, func(a, b string) int { return cmp.Compare(sequence(a), sequence(b)) })
	return names, err
}

func (r *Repository) unknownSnapshot(id string) error {
	return fmt.Errorf("%w: %s has none with ID %q; list its backups", ErrNoSnapshot, r.options.Volume, id)
}

// readRecord reads the record of a snapshot, whose ID may be Latest.
func (r *Repository) readRecord(ctx context.Context, id string) (s record, _ error) {
	if id == Latest {
		names, err := r.listSnapshotFolder(ctx)
		if err != nil {
			return s, err
		}
		if len(names.ids) == 0 {
			return s, fmt.Errorf("%w: no backup of %s has finished yet", ErrNoSnapshot, r.options.Volume)
		}
		id = names.ids[len(names.ids)-1]
	}
	unknown := r.unknownSnapshot(id)
	if sequence(id) == 0 {
		return s, unknown
	}
	sealed, err := r.store.Get(ctx, snapshotPath(id), 0, maxObject)
	if errors.Is(err, fs.ErrNotExist) {
		return s, unknown
	} else if err != nil && !isLost(err) {
		return s, err
	}
	plain, err := r.keys.open(snapshotPath(id), sealed)
	if err != nil || json.Unmarshal(plain, &s) != nil {
		return s, r.damaged(snapshotPath(id), "has wrong data: use another backup")
	}
	return s, nil
}

// commit writes the record of a snapshot whose chunks are stored.
func (r *Repository) commit(ctx context.Context, l *lock, s record) error {
	plain, err := json.Marshal(s)
	if err != nil {
		return err
	}
	if err := cmp.Or(r.mayWrite(ctx), l.check(ctx)); err != nil {
		return err
	}
	name := snapshotPath(s.ID)
	if err := r.store.Put(ctx, name, r.keys.seal(name, plain)); err != nil {
		return err
	}
	// Prune lists the snapshots after it breaks locks. So if the lock still exists, any Prune
	// sees this snapshot. If not, the record still stays: a Prune that found it whole may have
	// removed the snapshots before it.
	if err := l.check(ctx); err != nil {
		return fmt.Errorf("backup %s may be incomplete: %w", s.ID, err)
	}
	return nil
}
