package boltlog

import (
	"encoding/binary"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"time"

	"github.com/hashicorp/raft"

	"github.com/shoal-cluster/shoal/cluster/seal"
)

const formatVersion = 2

// Each log entry is encrypted and authenticated together with its index. This also detects an intact entry
// that is stored under the wrong database key or in another node's file. The layout of the plaintext, with
// sizes in bytes, is:
//
//   - term (8), type (1), append time in Unix nanoseconds (8), length of the extensions (4), data, extensions
const entryHeader = 8 + 1 + 8 + 4

// decodeEntry decrypts and decodes a raft log entry. It keeps no reference to the sealed argument, which may
// point into memory-mapped data.
func decodeEntry(k *seal.Key, index uint64, sealed []byte, e *raft.Log) error {
	b, err := k.Open(entryPlace(index), sealed)
	if err != nil {
		return fmt.Errorf("entry %d: %w", index, err)
	}
	if len(b) < entryHeader || int64(binary.BigEndian.Uint32(b[17:])) > int64(len(b)-entryHeader) {
		return fmt.Errorf("entry %d: the encoded lengths do not match the size of the entry", index)
	}
	*e = raft.Log{
		Index: index,
		Term:  binary.BigEndian.Uint64(b),
		Type:  raft.LogType(b[8]),
	}
	if ns := binary.BigEndian.Uint64(b[9:]); ns != 0 {
		e.AppendedAt = time.Unix(0, int64(ns))
	}
	body := b[entryHeader:]
	split := len(body) - int(binary.BigEndian.Uint32(b[17:]))
	e.Data = body[:split:split]
	if split < len(body) {
		e.Extensions = body[split:]
	}
	return nil
}

func entryPlace(index uint64) seal.Place { return seal.Place{Kind: seal.KindEntry, Index: index} }

// valuePlace returns the encryption context of a named value. All values other than log entries are small and
// are stored by name in one bucket. They are all encrypted except for the stamp, which identifies the
// encryption key and is prefixed with crc32c(name, value) instead.

func valuePlace(name string) seal.Place { return seal.Place{Kind: seal.KindValue, Name: name} }

func readStamp(b []byte) (stamp, error) {
	var s stamp
	if len(b) < 4 || binary.BigEndian.Uint32(b) != stampSum(b[4:]) {
		return s, fmt.Errorf("%s: checksum mismatch", stampKey)
	}
	if err := json.Unmarshal(b[4:], &s); err != nil {
		return s, fmt.Errorf("%s: %w", stampKey, err)
	}
	return s, nil
}

func stampSum(value []byte) uint32 {
	table := crc32.MakeTable(crc32.Castagnoli)
	return crc32.Update(crc32.Checksum([]byte(stampKey), table), table, value)
}

// stamp identifies the node and cluster that own a raft log file, and the key that decrypts the file.
type stamp struct {
	Format    int
	ClusterID string
	NodeID    string
	KeyID     string
}

func stampOf(k *seal.Key) stamp {
	return stamp{Format: formatVersion, ClusterID: k.Owner().ClusterID, NodeID: k.Owner().NodeID, KeyID: k.ID()}
}

// stable holds all of raft's stable values (term and vote) in a single record. With one record per value, a
// record could be lost unnoticed, and raft would then assume that it had not voted.
type stable map[string][]byte

// bounds holds the first and last index of the raft log. Both are 0 if the log is empty. The bounds are
// stored separately from the entries, so that a log that has lost its newest entries is not mistaken for a
// valid shorter log.
type bounds struct{ first, last uint64 }

func decodeBounds(b []byte) (bounds, error) {
	if len(b) != 16 {
		return bounds{}, fmt.Errorf("%s: wrong length", boundsKey)
	}
	out := bounds{binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])}
	if out.first > out.last || (out.first == 0) != (out.last == 0) {
		return bounds{}, fmt.Errorf("%s: invalid index range %d to %d", boundsKey, out.first, out.last)
	}
	return out, nil
}

func keyIndex(key []byte) uint64 { return binary.BigEndian.Uint64(key) }
