package wal

import (
	"bytes"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"hash/crc64"
	"time"

	"github.com/containerd/errdefs"
	"github.com/hashicorp/raft"

	"github.com/shoal-cluster/shoal/cluster/seal"
)

// The log file begins with a header, padded with zeros. The numbers are sizes in bytes:
//
//	magic 8 | length 4 | crc32c 4 | stamp, JSON
//
// The last sector of the header holds the mark: a file offset up to which all data is known to have reached
// the disk, with a checksum. The mark is rewritten when the file grows and when it is closed, so that a log
// that has lost its newest entries is not mistaken for a shorter log.
//
// Frames follow the header, each with one encrypted record. One write appends one or more frames, and one
// sync makes the write durable:
//
//	length of the record 4 | distance to the first frame of the write 4 | crc64 8 | record | padding
//
// The checksum covers the frame's file offset and the two numbers before the checksum. Frames are padded to a
// multiple of 8 bytes with nonzero bytes, so that no part of a frame can be mistaken for space that was never
// written.
//
// A record contains one or more changes:
//
//	kind 1 | length 4 | content
const (
	magic      = "shoalwal"
	headerSize = 4096
	markAt     = headerSize - sector
	frameHead  = 16
	changeHead = 5
)

// formatVersion is the version of the log file format. It must be incremented whenever the previous release
// would be unable to read the new files.
const formatVersion = 1

// These are the kinds of changes that a record can contain.
const (
	// changeEntry appends a log entry. Its layout, with sizes in bytes, is: index 8, term 8, type 1, append
	// time 8, length of the extensions 4, data, extensions.
	changeEntry = 1
	// changeRange keeps only the log entries in a range. Its layout, with sizes in bytes, is: first index 8,
	// last index 8.
	changeRange  = 2
	changeStable = 3 // changeStable sets all values of raft's stable store. Its content is JSON.
)

const entryHead = 8 + 8 + 1 + 8 + 4

// stamp identifies the node that owns a log file, and the data key that decrypts the file.
type stamp struct {
	Format    int
	ClusterID string
	NodeID    string
	KeyID     string
	FileID    string // FileID is random, so that a frame from one file is not valid in another file of the same node.
}

func encodeHeader(s stamp) ([]byte, error) {
	text, err := json.Marshal(s)
	if err != nil {
		return nil, err
	}
	b := make([]byte, headerSize)
	copy(b, magic)
	binary.BigEndian.PutUint32(b[8:], uint32(len(text)))
	binary.BigEndian.PutUint32(b[12:], crc32.Checksum(text, crc32.MakeTable(crc32.Castagnoli)))
	if copy(b[16:markAt], text) < len(text) {
		return nil, fmt.Errorf("the header does not fit into %d bytes: %w", markAt, errdefs.ErrInternal)
	}
	return b, nil
}

func decodeHeader(b []byte) (s stamp, err error) {
	size := binary.BigEndian.Uint32(b[8:])
	if string(b[:8]) != magic || size > markAt-16 {
		return s, errors.New("the file has no valid header")
	}
	text := b[16 : 16+size]
	if binary.BigEndian.Uint32(b[12:]) != crc32.Checksum(text, crc32.MakeTable(crc32.Castagnoli)) {
		return s, errors.New("header: checksum mismatch")
	}
	if err := json.Unmarshal(text, &s); err != nil {
		return s, fmt.Errorf("header: %w", err)
	}
	return s, nil
}

// check verifies that a log file has the current format and belongs to the same node and cluster as the data key.
func (s stamp) check(path string, key *seal.Key) error {
	owner := key.Owner()
	switch {
	case s.Format != formatVersion:
		return fmt.Errorf("raft log %s has format %d, this release reads format %d; run the release that wrote it: %w",
			path, s.Format, formatVersion, errdefs.ErrFailedPrecondition)
	case s.ClusterID != owner.ClusterID || s.NodeID != owner.NodeID:
		return fmt.Errorf("raft log %s belongs to node %s in cluster %s, but this is node %s in cluster %s; "+
			"move the data directory away, or give each daemon its own --data-dir: %w",
			path, s.NodeID, s.ClusterID, owner.NodeID, owner.ClusterID, errdefs.ErrFailedPrecondition)
	case s.KeyID != key.ID():
		return fmt.Errorf("raft log %s is encrypted with data key %s, but the key file next to it has key %s; "+
			"restore the data directory from a single backup, or move it away and join again: %w",
			path, s.KeyID, key.ID(), errdefs.ErrFailedPrecondition)
	}
	return nil
}

// encodeMark encodes the mark in the log file's header: the file offset up to which all data is known to be
// on disk, followed by a checksum.
func encodeMark(end int64) []byte {
	b := binary.BigEndian.AppendUint64(nil, uint64(end))
	return binary.BigEndian.AppendUint64(b, crc64.Checksum(b, crcTable))
}

func decodeMark(b []byte) (end int64, err error) {
	if binary.BigEndian.Uint64(b[8:]) != crc64.Checksum(b[:8], crcTable) {
		return 0, errors.New("header: checksum mismatch")
	}
	return int64(binary.BigEndian.Uint64(b)), nil
}

var crcTable = crc64.MakeTable(crc64.ECMA)

// head is the header of a frame in the log file.
type head struct {
	size uint32 // size is the size of the record in bytes.
	back uint32 // back is the distance in bytes to the first frame of the same write.
}

func (h head) sum(at int64) uint64 {
	var b [16]byte
	binary.BigEndian.PutUint64(b[:], uint64(at))
	binary.BigEndian.PutUint32(b[8:], h.size)
	binary.BigEndian.PutUint32(b[12:], h.back)
	return crc64.Checksum(b[:], crcTable)
}

func (h head) put(b []byte, at int64) {
	binary.BigEndian.PutUint32(b, h.size)
	binary.BigEndian.PutUint32(b[4:], h.back)
	binary.BigEndian.PutUint64(b[8:], h.sum(at))
}

// parseHead parses the frame header at a file offset, and reports whether the header is valid.
func parseHead(b []byte, at int64) (head, bool) {
	h := head{binary.BigEndian.Uint32(b), binary.BigEndian.Uint32(b[4:])}
	return h, h.size > seal.Overhead && int64(h.back) <= at && binary.BigEndian.Uint64(b[8:]) == h.sum(at)
}

// frameLength returns the length of a frame with a record of this size.
func frameLength(size uint32) int64 { return (frameHead + int64(size) + 7) &^ 7 }

var padding = bytes.Repeat([]byte{0xff}, 8)

func appendChange(b []byte, kind byte, content []byte) []byte {
	b = append(b, kind)
	b = binary.BigEndian.AppendUint32(b, uint32(len(content)))
	return append(b, content...)
}

func appendRange(b []byte, r indexes) []byte {
	content := binary.BigEndian.AppendUint64(nil, r.first)
	return appendChange(b, changeRange, binary.BigEndian.AppendUint64(content, r.last))
}

func appendStable(b []byte, values map[string][]byte) ([]byte, error) {
	text, err := json.Marshal(values)
	if err != nil {
		return nil, err
	}
	return appendChange(b, changeStable, text), nil
}

func appendEntry(b []byte, e *raft.Log) []byte {
	b = append(b, changeEntry)
	b = binary.BigEndian.AppendUint32(b, uint32(entryHead+len(e.Data)+len(e.Extensions)))
	b = binary.BigEndian.AppendUint64(b, e.Index)
	b = binary.BigEndian.AppendUint64(b, e.Term)
	b = append(b, byte(e.Type))
	at := int64(0)
	if !e.AppendedAt.IsZero() {
		at = e.AppendedAt.UnixNano()
	}
	b = binary.BigEndian.AppendUint64(b, uint64(at))
	b = binary.BigEndian.AppendUint32(b, uint32(len(e.Extensions)))
	return append(append(b, e.Data...), e.Extensions...)
}

// decodeEntry decodes a raft log entry. The result refers to the memory of b and does not copy it.
func decodeEntry(b []byte) (e raft.Log, err error) {
	if len(b) < entryHead || int64(binary.BigEndian.Uint32(b[25:])) > int64(len(b)-entryHead) {
		return e, errors.New("the length fields of a log entry are inconsistent")
	}
	e = raft.Log{Index: binary.BigEndian.Uint64(b), Term: binary.BigEndian.Uint64(b[8:]), Type: raft.LogType(b[16])}
	if ns := binary.BigEndian.Uint64(b[17:]); ns != 0 {
		e.AppendedAt = time.Unix(0, int64(ns))
	}
	body := b[entryHead:]
	split := len(body) - int(binary.BigEndian.Uint32(b[25:]))
	e.Data = body[:split:split]
	if split < len(body) {
		e.Extensions = body[split:]
	}
	return e, nil
}

// eachChange calls visit for the changes of a record.
func eachChange(record []byte, visit func(kind byte, content []byte) error) error {
	for len(record) > 0 {
		if len(record) < changeHead || int64(binary.BigEndian.Uint32(record[1:])) > int64(len(record)-changeHead) {
			return errors.New("the length fields of a record are inconsistent")
		}
		end := changeHead + int(binary.BigEndian.Uint32(record[1:]))
		if err := visit(record[0], record[changeHead:end:end]); err != nil {
			return err
		}
		record = record[end:]
	}
	return nil
}
