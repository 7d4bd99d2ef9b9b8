package wal

import (
	"bufio"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os"

	"github.com/containerd/errdefs"

	"github.com/shoal-cluster/shoal/cluster/seal"
)

// step is the increment by which the log file grows, so the file size is always a multiple of step. Writing
// to space that is already allocated needs no update of filesystem metadata, which would cost more than the
// write itself.
const step = 1 << 20

// keptBuffer is the largest write buffer, in bytes, that a file keeps for reuse in the next write.
const keptBuffer = 256 << 10

// file is the raft log file. It consists of a header, followed by frames up to the offset in the end field.
type file struct {
	*os.File
	key  *seal.Key
	id   string
	size int64
	end  int64
	out  []byte // out buffers the frames for the next write.
}

// createFile creates a log file without frames. It overwrites any file left by an interrupted attempt.
func createFile(path string, key *seal.Key) (*file, error) {
	f, err := os.OpenFile(path, os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}
	if err := lockFile(f, path); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	out := &file{File: f, key: key, id: rand.Text(), end: headerSize}
	err = f.Truncate(0)
	var header []byte
	if err == nil {
		header, err = encodeHeader(stamp{
			Format: formatVersion, ClusterID: key.Owner().ClusterID, NodeID: key.Owner().NodeID, KeyID: key.ID(), FileID: out.id,
		})
	}
	if err == nil {
		_, err = f.WriteAt(header, 0)
	}
	if err == nil {
		err = out.grow(headerSize)
	}
	if err != nil {
		return nil, errors.Join(err, f.Close(), os.Remove(path))
	}
	return out, nil
}

// openFile opens the log file of the node that owns this data key, verifies the whole file, and returns its
// content. It removes any partial write that a crash left behind.
func openFile(path string, key *seal.Key) (*file, *content, error) {
	f, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		return nil, nil, err
	}
	out := &file{File: f, key: key}
	c, err := out.load(path)
	if err != nil {
		return nil, nil, errors.Join(err, f.Close())
	}
	return out, c, nil
}

func lockFile(f *os.File, path string) error {
	free, err := lock(f)
	if err == nil && !free {
		err = fmt.Errorf("raft log %s is in use by another process: %w", path, errdefs.ErrFailedPrecondition)
	}
	return err
}

func (f *file) load(path string) (*content, error) {
	if err := lockFile(f.File, path); err != nil {
		return nil, err
	}
	// Data from an earlier process counts only if it is really on disk, so drop the page cache first. After a
	// failed write, Linux keeps the data in its cache and treats it as written.
	if err := f.forgetCached(); err != nil {
		return nil, fmt.Errorf("raft log %s: %w", path, err)
	}
	damaged := func(err error) error { return &DamagedError{Path: path, Reason: err} }
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	f.size = info.Size()
	if f.size == 0 || f.size%step != 0 {
		return nil, damaged(fmt.Errorf("the file was truncated to %d bytes", f.size))
	}
	in := bufio.NewReaderSize(io.NewSectionReader(f, 0, f.size), 256<<10)
	header := make([]byte, headerSize)
	if _, err := io.ReadFull(in, header); err != nil {
		return nil, fmt.Errorf("read raft log: %w", err)
	}
	stamp, err := decodeHeader(header)
	if err != nil {
		return nil, damaged(err)
	}
	if err := stamp.check(path, f.key); err != nil {
		return nil, err
	}
	least, err := decodeMark(header[markAt:])
	if err != nil {
		return nil, damaged(err)
	}
	f.id, f.end = stamp.FileID, headerSize
	c := &content{}
	for f.end+frameHead <= f.size {
		var b [frameHead]byte
		if _, err := io.ReadFull(in, b[:]); err != nil {
			return nil, fmt.Errorf("read raft log: %w", err)
		}
		h, ok := parseHead(b[:], f.end)
		if !ok || f.end+frameLength(h.size) > f.size {
			break
		}
		sealed := make([]byte, frameLength(h.size)-frameHead)
		if _, err := io.ReadFull(in, sealed); err != nil {
			return nil, fmt.Errorf("read raft log: %w", err)
		}
		record, err := f.key.Open(f.place(f.end), sealed[:h.size])
		if err != nil {
			break
		}
		if err := c.apply(record, frame{at: f.end, size: h.size}); err != nil {
			return nil, damaged(fmt.Errorf("at byte %d: %w", f.end, err))
		}
		f.end += frameLength(h.size)
	}
	if f.end < least {
		return nil, damaged(fmt.Errorf("at byte %d: data that had been written to disk is missing", f.end))
	}
	if err := f.cutTail(); errors.Is(err, errDamaged) {
		return nil, damaged(err)
	} else if err != nil { // The log itself is intact. The cause may be a full disk.
		return nil, fmt.Errorf("remove an unfinished write from raft log %s: %w", path, err)
	}
	return c, nil
}

func (f *file) place(at int64) seal.Place {
	return seal.Place{Kind: seal.KindLog, Name: f.id, Index: uint64(at)}
}

// add buffers a record for the next write.
func (f *file) add(record []byte) frame {
	at := f.end + int64(len(f.out))
	start := len(f.out)
	f.out = append(f.out, make([]byte, frameHead)...)
	f.out = f.key.AppendSeal(f.out, f.place(at), record)
	h := head{size: uint32(len(f.out) - start - frameHead), back: uint32(start)}
	h.put(f.out[start:], at)
	f.out = append(f.out, padding[:frameLength(h.size)-int64(len(f.out)-start)]...)
	return frame{at: at, size: h.size}
}

// flush writes the buffered records to the file. They are durable after the next sync.
func (f *file) flush() error {
	end := f.end + int64(len(f.out))
	if end > f.size {
		if err := f.grow(end); err != nil {
			return err
		}
	}
	if _, err := f.WriteAt(f.out, f.end); err != nil {
		return err
	}
	f.end = end
	f.out = f.out[:0]
	if cap(f.out) > keptBuffer {
		f.out = nil
	}
	return nil
}

// grow extends the file to cover the offset end. If the disk does not have enough free space, the file size
// is increased anyway. The following write then either fails, or succeeds because it needs less than a whole
// step.
func (f *file) grow(end int64) error {
	size := (end + step - 1) / step * step
	reserved, err := allocate(f.File, f.size, size-f.size)
	if err != nil {
		return err
	}
	if err := f.Truncate(size); err != nil {
		return err
	}
	f.size = size
	if reserved && overwritesInPlace(f.File) {
		// The first write to a reserved block changes the filesystem's metadata, which the next sync must write too.
		// Writing all blocks now leaves that cost to one sync.
		if err := f.writeZeros(end, size); err != nil {
			return err
		}
	}
	return f.mark()
}

// writeZeros fills a range of the file with zeros, in ascending order. The writes are small, because the kernel
// caches a large write in large pages, which make each later sync slower.
func (f *file) writeZeros(from, to int64) error {
	zeros := make([]byte, 32<<10)
	for at := from; at < to; at += int64(len(zeros)) {
		if _, err := f.WriteAt(zeros[:min(int64(len(zeros)), to-at)], at); err != nil {
			return err
		}
	}
	return nil
}

// mark records in the file header that all data up to the current end of the log is on disk.
func (f *file) mark() error {
	_, err := f.WriteAt(encodeMark(f.end), markAt)
	return err
}

// read returns a record.
func (f *file) read(in frame) ([]byte, error) {
	b := make([]byte, in.size)
	if _, err := f.ReadAt(b, in.at+frameHead); err != nil {
		return nil, err
	}
	record, err := f.key.Open(f.place(in.at), b)
	if err != nil {
		return nil, fmt.Errorf("at byte %d: %w", in.at, err)
	}
	return record, nil
}
