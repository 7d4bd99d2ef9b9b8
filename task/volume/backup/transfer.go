package backup

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"sync"

	"github.com/shoal-cluster/shoal/task/volume/tree"
)

// Each repository has its own keys, so a snapshot moves to another repository as plain data. The stream consists of frames
// that begin with their length: the Snapshot as JSON, the manifest, and then each distinct chunk once, with its ID in the
// source repository in front.

// maxManifestFrame limits the memory that a damaged stream can make a reader allocate.
const maxManifestFrame = 1 << 30

// Export writes a snapshot to a stream for Import. The stream is not encrypted.
func (r *Repository) Export(ctx context.Context, id string, w io.Writer) error {
	c, err := r.openSnapshot(ctx, id, ReadOptions{})
	if err != nil {
		return err
	}
	description, err := json.Marshal(c.Snapshot)
	if err != nil {
		return err
	}
	if err := writeFrame(w, description); err != nil {
		return err
	}
	if err := writeFrame(w, c.encode()); err != nil {
		return err
	}
	var writing sync.Mutex
	return r.download(ctx, c.index, c.chunks, &meter{}, func(id chunkID, plain []byte) error {
		writing.Lock()
		defer writing.Unlock()
		return writeFrame(w, id[:], plain)
	})
}

// Import stores the snapshot that Export has written to a stream, under a new ID. It calls beforeCommit when it has all
// data, and stores no snapshot if that function fails.
func (r *Repository) Import(ctx context.Context, from io.Reader, beforeCommit func() error) (Snapshot, error) {
	s, m, err := readExportHeader(from)
	if err != nil {
		return Snapshot{}, err
	}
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
	s.ID = names.nextID()
	sent := &meter{}
	u := r.newUploader(ctx, sent)
	if err := u.finish(newSplitter(x, u).storeExport(from, m, &s)); err != nil {
		return Snapshot{}, err
	}
	s.Added = sent.stats.Transferred
	if err := r.writeIndex(ctx, slices.Concat(x.packs, u.packs), x.files); err != nil {
		return Snapshot{}, err
	}
	if err := beforeCommit(); err != nil {
		return Snapshot{}, err
	}
	return s.Snapshot, r.commit(ctx, l, s)
}

func readExportHeader(from io.Reader) (s record, m manifest, _ error) {
	description, err := readFrame(from, nil, maxObject)
	if err != nil {
		return s, m, err
	}
	if err := json.Unmarshal(description, &s.Snapshot); err != nil {
		return s, m, fmt.Errorf("read the description of the backup: %w", err)
	}
	files, err := readFrame(from, nil, maxManifestFrame)
	if err != nil {
		return s, m, err
	}
	m, err = decodeManifest(files, 0)
	if err != nil {
		return s, m, fmt.Errorf("read the list of files of the backup: %w", err)
	}
	return s, m, nil
}

// storeExport stores the chunks of a stream and their manifest, and completes the snapshot's record.
func (s *splitter) storeExport(from io.Reader, m manifest, into *record) (err error) {
	awaited := map[chunkID]tree.Extent{}
	for p, id := range m.fileExtents {
		awaited[id] = *p.extent
	}
	ownIDs := make(map[chunkID]chunkID, len(awaited))
	var frame []byte
	for len(awaited) > 0 {
		frame, err = readFrame(from, frame, len(chunkID{})+maxChunk)
		if err != nil {
			return err
		}
		var sourceID chunkID
		plain := frame[copy(sourceID[:], frame):]
		extent, isAwaited := awaited[sourceID]
		if !isAwaited || extent.Length != int64(len(plain)) || extent.Hash != tree.Sum(plain) {
			return fmt.Errorf("%w: chunk %x does not match the list of files", ErrDamaged, sourceID)
		}
		delete(awaited, sourceID)
		id := s.keys.id(plain)
		ownIDs[sourceID] = id
		if !s.isNew(id) {
			continue
		}
		if err := s.uploader.add(id, plain); err != nil {
			return err
		}
	}
	for i, sourceID := range m.chunks {
		m.chunks[i] = ownIDs[sourceID]
	}
	// Stamps describe files on the source's disk. The next backup here must not take them as proof of an unchanged file.
	for i := range m.files {
		m.files[i].Stamp = tree.Stamp{}
	}
	into.Manifest, err = s.storeManifest(m)
	return err
}

func writeFrame(w io.Writer, parts ...[]byte) error {
	length := 0
	for _, part := range parts {
		length += len(part)
	}
	if err := binary.Write(w, binary.BigEndian, uint32(length)); err != nil {
		return err
	}
	for _, part := range parts {
		if _, err := w.Write(part); err != nil {
			return err
		}
	}
	return nil
}

// readFrame reads the next frame, into buffer if that is large enough.
func readFrame(r io.Reader, buffer []byte, limit int) ([]byte, error) {
	var length uint32
	if err := binary.Read(r, binary.BigEndian, &length); err != nil {
		return nil, fmt.Errorf("read the backup's stream: %w", err)
	}
	if length > uint32(limit) {
		return nil, fmt.Errorf("%w: its stream has a frame of %d bytes", ErrDamaged, length)
	}
	buffer = slices.Grow(buffer[:0], int(length))[:length]
	if _, err := io.ReadFull(r, buffer); err != nil {
		return nil, fmt.Errorf("read the backup's stream: %w", err)
	}
	return buffer, nil
}
