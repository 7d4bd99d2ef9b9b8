// Package boltlog reads the raft log of data format 1, which is a bbolt file. Package wal has replaced this
// format. A manager copies the old log to the new format the first time it starts.
package boltlog

import (
	"encoding/json"
	"fmt"
	"io"
	"os"

	"github.com/containerd/errdefs"
	"github.com/hashicorp/raft"

	"github.com/shoal-cluster/shoal/cluster/seal"
)

const (
	logBucket  = "log"
	metaBucket = "meta"

	stampKey  = "stamp"
	stableKey = "stable"
	boundsKey = "bounds"
)

// DamagedError means that the raft log file is corrupted.
type DamagedError struct{ error }

func (e *DamagedError) Unwrap() []error { return []error{e.error, errdefs.ErrDataLoss} }

// Read verifies the raft log of the node that owns the given data key. Read calls visit for each entry in
// order, and returns raft's stable values. The entries passed to visit are valid only if Read returns no
// error.
func Read(path string, key *seal.Key, visit func(*raft.Log) error) (map[string][]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	// Check the file's stamp (its owner and key ID) first. A decryption failure indicates corruption only
	// after the stamp has confirmed that this is the right key.
	mark, err := findStamp(f, info.Size())
	if err != nil {
		return nil, &DamagedError{err}
	}
	if err := mark.check(path, key); err != nil {
		return nil, err
	}
	var refused error
	values, err := unsealAll(f, info.Size(), key, func(e *raft.Log) error {
		refused = visit(e)
		return refused
	})
	if refused != nil {
		return nil, refused
	}
	if err != nil {
		return nil, &DamagedError{err}
	}
	return values, nil
}

func (have stamp) check(path string, key *seal.Key) error {
	want := stampOf(key)
	switch {
	case have.Format != want.Format:
		return fmt.Errorf("raft log %s has format %d, but this release reads format %d; run the shoal release that wrote the log: %w",
			path, have.Format, want.Format, errdefs.ErrFailedPrecondition)
	case have.ClusterID != want.ClusterID || have.NodeID != want.NodeID:
		return fmt.Errorf("raft log %s belongs to node %s in cluster %s, but this is node %s in cluster %s; "+
			"move the data directory away, or give each daemon its own --data-dir: %w",
			path, have.NodeID, have.ClusterID, want.NodeID, want.ClusterID, errdefs.ErrFailedPrecondition)
	case have.KeyID != want.KeyID:
		return fmt.Errorf("raft log %s is encrypted with data key %s, but the data directory contains data key %s; "+
			"restore the whole data directory from a single backup, or move it away and join the cluster again: %w",
			path, have.KeyID, want.KeyID, errdefs.ErrFailedPrecondition)
	}
	return nil
}

func findStamp(r io.ReaderAt, size int64) (mark stamp, err error) {
	found := false
	err = walkFile(r, size, func(bucket string, key, value []byte) error {
		if bucket != metaBucket || string(key) != stampKey {
			return nil
		}
		found = true
		mark, err = readStamp(value)
		return err
	}, logBucket, metaBucket)
	if err == nil && !found {
		err = fmt.Errorf("%s: missing", stampKey)
	}
	return mark, err
}

func unsealAll(r io.ReaderAt, size int64, key *seal.Key, visit func(*raft.Log) error) (stable, error) {
	var (
		small = map[string][]byte{}
		seen  bounds
	)
	err := walkFile(r, size, func(bucket string, name, value []byte) error {
		switch bucket {
		case metaBucket:
			if string(name) == stampKey {
				return nil
			}
			v, err := key.Open(valuePlace(string(name)), value)
			if err != nil {
				return fmt.Errorf("%s: %w", name, err)
			}
			small[string(name)] = v
			return nil
		case logBucket:
			if len(name) != 8 {
				return fmt.Errorf("raft log entry has a malformed index")
			}
			index := keyIndex(name)
			if seen.last != 0 && index != seen.last+1 {
				return fmt.Errorf("raft log entry %d: missing", seen.last+1)
			}
			if seen.first == 0 {
				seen.first = index
			}
			seen.last = index
			e := new(raft.Log)
			if err := decodeEntry(key, index, value, e); err != nil {
				return err
			}
			return visit(e)
		}
		return fmt.Errorf("unknown bucket %q", bucket)
	}, logBucket, metaBucket)
	if err != nil {
		return nil, err
	}
	for _, name := range []string{stableKey, boundsKey} {
		if _, ok := small[name]; !ok {
			return nil, fmt.Errorf("%s: missing", name)
		}
	}
	var values stable
	if err := json.Unmarshal(small[stableKey], &values); err != nil {
		return nil, fmt.Errorf("%s: %w", stableKey, err)
	}
	stored, err := decodeBounds(small[boundsKey])
	if err != nil {
		return nil, err
	}
	if stored != seen {
		return nil, fmt.Errorf("found raft log entries %d to %d, but expected %d to %d", seen.first, seen.last, stored.first, stored.last)
	}
	return values, nil
}
