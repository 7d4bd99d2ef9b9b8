package backup

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"path"
	"strconv"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/task/volume/tree"
)

// A segment has the changes of one pause, for all volumes that were read in it, so that it takes one request. DESIGN.md
// describes the format.

const (
	// ChangesName is the repository that has the segments of all volumes.
	ChangesName   = "_changes"
	segmentFolder = "segments"
	segmentPrefix = "changes-"
	// usualIndex is the number of bytes that the first request for a segment reads. Few indexes need a second request.
	usualIndex = 64 << 10
	// maxIndex limits the index of a segment, which has about 25 bytes for each block and 100 for each file.
	maxIndex = 1 << 30
)

func isSegmentID(id string) bool { return strings.HasPrefix(id, segmentPrefix) && isPlainName(id) }

// segmentPath returns the name of an object of a segment. Object 0 has the index.
func segmentPath(id string, object int) string {
	if object > 0 {
		id += "." + strconv.Itoa(object)
	}
	return path.Join(segmentFolder, id)
}

// run stands for the segments of one series with consecutive numbers.
type run struct {
	Series      string
	First, Last uint64
}

func segmentID(series string, number uint64) string { return fmt.Sprint(series, "-", number) }

// link describes a volume after a segment. Its fields must not change.
type link struct {
	Snapshot
	Volume string
	// Base and Segments are what has to be replayed for the snapshot, in order. Segments ends with the link's own segment.
	Base     string
	Segments []run
	// BaseTime is when the base was read. Cost estimates the work of replaying the segments, in bytes.
	BaseTime time.Time
	Cost     int64
	// Sum is tree.Totals.Sum of the files, with which a reader checks its replay.
	Sum    uint64
	Frames []frame `json:",omitempty"`
}

// frame is the place of a chunk with changed blocks. In object 0, Offset counts from the end of the index.
type frame struct {
	ID             []byte
	Object         int `json:",omitempty"`
	Offset, Length uint32
}

// maxSegments is far more than a chain gets. Any node can write a segment, and the leader reads it.
const maxSegments = 1 << 20

func (l link) checkSegments() error {
	left := uint64(maxSegments)
	for _, r := range l.Segments {
		if !isSegmentID(r.Series) || len(r.Series) > 4*nameSize || r.Last < r.First || r.Last-r.First >= left || r.Last == math.MaxUint64 {
			return fmt.Errorf("invalid segments %d to %d", r.First, r.Last)
		}
		left -= r.Last - r.First + 1
	}
	return nil
}

func (l link) segmentIDs() (ids []string) {
	for _, r := range l.Segments {
		for n := r.First; n <= r.Last; n++ {
			ids = append(ids, segmentID(r.Series, n))
		}
	}
	return ids
}

// part is what a segment has of one volume.
type part struct {
	link
	edits []byte
	// dataStart is the offset of the first frame in object 0.
	dataStart uint32
}

func appendPart(b []byte, p part) ([]byte, error) {
	description, err := json.Marshal(p.link)
	b = tree.AppendString(b, string(description))
	return append(binary.AppendUvarint(b, uint64(len(p.edits))), p.edits...), err
}

// readSegment reads the index of a segment. r is the repository ChangesName.
func (r *Repository) readSegment(ctx context.Context, id string) (parts []part, _ error) {
	name := segmentPath(id, 0)
	head, err := r.store.Get(ctx, name, 0, usualIndex)
	if err == nil && len(head) == usualIndex {
		if rest := 4 + int64(binary.BigEndian.Uint32(head)) - usualIndex; rest > 0 && rest < maxIndex {
			var more []byte
			more, err = r.store.Get(ctx, name, usualIndex, rest)
			head = append(head, more...)
		}
	}
	switch {
	case isLost(err):
		return nil, r.damaged(name, "is missing")
	case err != nil:
		return nil, err
	case len(head) < 4 || int64(len(head)) < 4+int64(binary.BigEndian.Uint32(head)):
		return nil, r.damaged(name, "is too short")
	}
	dataStart := 4 + binary.BigEndian.Uint32(head)
	plain, err := r.keys.open(name, head[4:dataStart])
	for d := (tree.Decoder{Rest: plain}); err == nil && len(d.Rest) > 0; {
		p := part{dataStart: dataStart}
		description := d.String("a description's length", maxIndex)
		p.edits = []byte(d.String("the length of the edits", maxIndex))
		err = errors.Join(d.Err, json.Unmarshal([]byte(description), &p.link), p.checkSegments())
		parts = append(parts, p)
	}
	if err != nil {
		return nil, r.damaged(name, "has wrong data")
	}
	return parts, nil
}

func (r *Repository) readPart(ctx context.Context, id, volume string) (part, error) {
	parts, err := r.readSegment(ctx, id)
	for _, p := range parts {
		if p.Volume == volume {
			return p, nil
		}
	}
	if err == nil {
		err = fmt.Errorf("%w: %s has no changes with ID %q", ErrNoSnapshot, volume, id)
	}
	return part{}, err
}

// addFrames makes the frames of a part readable like chunks, and returns their IDs. changes is the repository ChangesName.
func (x *index) addFrames(changes *Repository, p part) (ids []chunkID) {
	objects := map[int]*pack{}
	for _, f := range p.Frames {
		if objects[f.Object] == nil {
			objects[f.Object] = &pack{name: segmentPath(p.ID, f.Object), changes: changes}
		}
		at := location{pack: objects[f.Object], offset: f.Offset, length: f.Length}
		if f.Object == 0 {
			at.offset += p.dataStart
		}
		var id chunkID
		copy(id[:], f.ID)
		x.chunks[id] = at
		ids = append(ids, id)
	}
	return ids
}

// ChainOf returns the IDs of the base and of all segments that a snapshot of a volume consists of. r is the repository
// ChangesName.
func (r *Repository) ChainOf(ctx context.Context, volume, id string) (base string, segments []string, _ error) {
	if !isSegmentID(id) {
		return id, nil, nil
	}
	p, err := r.readPart(ctx, id, volume)
	return p.Base, p.segmentIDs(), err
}

// openChanges opens the repository with the segments of a volume that is among the full backups of a cluster.
func (r *Repository) openChanges(ctx context.Context) (*Repository, error) {
	return openWithKeys(ctx, r.store.store, Options{Volume: ChangesName, Passphrase: r.options.Passphrase, RandomKey: true})
}
