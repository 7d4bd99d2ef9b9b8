package backup

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/shoal-cluster/shoal/task/volume/tree"
)

// Stream is a file of a snapshot whose data does not come from a directory. Such data never touches the disk unencrypted.
type Stream struct {
	Name  string
	Write func(io.Writer) error
}

// Save stores streams as the files of a new snapshot. progress may be nil.
func (r *Repository) Save(ctx context.Context, streams []Stream, labels map[string]string, progress func(Stats)) (Snapshot, error) {
	return r.saveAs(ctx, "", streams, labels, progress)
}

// saveAs gives the snapshot the next ID if id is "".
func (r *Repository) saveAs(ctx context.Context, id string, streams []Stream, labels map[string]string, progress func(Stats)) (Snapshot, error) {
	if err := r.mayWrite(ctx); err != nil {
		return Snapshot{}, err
	}
	l, err := r.lock(ctx, useLock)
	if err != nil {
		return Snapshot{}, err
	}
	defer l.release(ctx)
	x, err := r.loadIndex(ctx)
	if err != nil {
		return Snapshot{}, err
	}
	names, err := r.listSnapshotFolder(ctx)
	if err != nil {
		return Snapshot{}, err
	}
	s := record{Snapshot: Snapshot{ID: cmp.Or(id, names.nextID()), Time: time.Now().UTC(), Labels: labels, Files: len(streams)}}
	m := &meter{progress: progress}
	u := r.newUploader(ctx, m)
	if err := u.finish(newSplitter(x, u).storeStreams(streams, &s)); err != nil {
		return Snapshot{}, err
	}
	s.Added = m.stats.Transferred
	if err := r.writeIndex(ctx, slices.Concat(x.packs, u.packs), x.files); err != nil {
		return Snapshot{}, err
	}
	return s.Snapshot, r.commit(ctx, l, s)
}

// storeStreams stores the data and the manifest of a snapshot, and completes its record.
func (s *splitter) storeStreams(streams []Stream, into *record) (err error) {
	byName := func(a, b Stream) int { return strings.Compare(a.Name, b.Name) }
	modified := into.Time.UnixNano()
	m := manifest{files: []tree.File{{Entry: tree.Entry{Path: tree.Root, Kind: tree.Directory, Mode: 0o700, Mtime: modified}}}}
	for _, stream := range slices.SortedFunc(slices.Values(streams), byName) {
		f := tree.File{Entry: tree.Entry{Path: stream.Name, Kind: tree.Regular, Mode: 0o600, Mtime: modified}}
		ids, err := s.storeStream(stream, &f)
		if err != nil {
			return err
		}
		m.files, m.chunks = append(m.files, f), append(m.chunks, ids...)
		into.Bytes += f.Size
	}
	into.Manifest, err = s.storeManifest(m)
	return err
}

// storeStream stores the data of a stream, and adds its extents to f.
func (s *splitter) storeStream(stream Stream, f *tree.File) (ids []chunkID, _ error) {
	r, w := io.Pipe()
	written := make(chan error, 1)
	go func() {
		err := stream.Write(w)
		written <- errors.Join(err, w.Close())
	}()
	var pending []*chunkID
	err := s.split(r, math.MaxInt64, func(chunk []byte) *chunkID {
		f.Extents = append(f.Extents, tree.Extent{Range: tree.Range{Offset: f.Size, Length: int64(len(chunk))}, Hash: tree.Sum(chunk)})
		f.Size += int64(len(chunk))
		s.uploader.meter.add(len(chunk), 0)
		pending = append(pending, new(chunkID))
		return pending[len(pending)-1]
	})
	if errors.Is(err, io.EOF) {
		err = context.Cause(s.uploader.ctx)
	}
	if err := cmp.Or(err, r.Close(), <-written, s.wait()); err != nil {
		return nil, err
	}
	for _, id := range pending {
		ids = append(ids, *id)
	}
	return ids, nil
}

// storeManifest stores a list of files, and returns the IDs of its chunks for the snapshot's record.
func (s *splitter) storeManifest(m manifest) ([]byte, error) { return s.storeBytes(m.encode()) }

func (s *splitter) storeBytes(data []byte) ([]byte, error) {
	ids := make([]chunkID, 0, len(data)/minChunk+1) // The slice must never be reallocated, because workers hold pointers into it.
	err := s.split(bytes.NewReader(data), int64(len(data)), func([]byte) *chunkID {
		ids = append(ids, chunkID{})
		return &ids[len(ids)-1]
	})
	err = cmp.Or(err, s.wait())
	return appendIDs(nil, ids), err
}

// Streams reads the files of a snapshot that Save has stored.
type Streams struct {
	Snapshot
	repository *Repository
	contents   contents
}

// OpenStreams returns the files of a snapshot.
func (r *Repository) OpenStreams(ctx context.Context, id string) (*Streams, error) {
	c, err := r.openSnapshot(ctx, id, ReadOptions{})
	return &Streams{Snapshot: c.Snapshot, repository: r, contents: c}, err
}

// streamBatch is the number of chunks that Copy downloads at a time. It limits the memory that restoring their order needs.
const streamBatch = 16

// Copy writes the verified data of a file to w.
func (s *Streams) Copy(ctx context.Context, w io.Writer, name string) error {
	if !slices.ContainsFunc(s.contents.files, func(f tree.File) bool { return f.Path == name }) {
		return fmt.Errorf("%w %q in backup %s", ErrNoFile, name, s.ID)
	}
	var ids []chunkID
	for p, id := range s.contents.fileExtents {
		if p.file.Path == name {
			ids = append(ids, id)
		}
	}
	for batch := range slices.Chunk(ids, streamBatch) {
		var mu sync.Mutex
		data := map[chunkID][]byte{}
		err := s.repository.download(ctx, s.contents.index, batch, &meter{}, func(id chunkID, plain []byte) error {
			mu.Lock()
			defer mu.Unlock()
			data[id] = slices.Clone(plain)
			return nil
		})
		for ; err == nil && len(batch) > 0; batch = batch[1:] {
			_, err = w.Write(data[batch[0]])
		}
		if err != nil {
			return err
		}
	}
	return nil
}
