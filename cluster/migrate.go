package cluster

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/hashicorp/raft"

	"github.com/shoal-cluster/shoal/cluster/boltlog"
	"github.com/shoal-cluster/shoal/cluster/lib/atomicfile"
	"github.com/shoal-cluster/shoal/cluster/seal"
	"github.com/shoal-cluster/shoal/cluster/wal"
)

// oldLogFile is the file name of the raft log in data format 1.
const oldLogFile = "raft.db"

// migrateLog copies a raft log in data format 1 into a file in the current format, and removes the old file.
// The new file gets its final name only when it is complete, so an interrupted copy starts over.
func migrateLog(dir string, key *seal.Key) error {
	from, to := filepath.Join(dir, oldLogFile), filepath.Join(dir, logFile)
	if _, err := os.Lstat(from); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if _, err := os.Lstat(to); errors.Is(err, fs.ErrNotExist) {
		err := wal.Create(to, key, func(s *wal.Store) error { return copyLog(from, key, s) })
		var damaged *boltlog.DamagedError
		if errors.As(err, &damaged) {
			return &wal.DamagedError{Path: from, Reason: damaged}
		}
		if err != nil {
			return fmt.Errorf("copy %s: %w", from, err)
		}
	}
	if err := os.Remove(from); err != nil {
		return err
	}
	return atomicfile.SyncDir(dir)
}

func copyLog(from string, key *seal.Key, to *wal.Store) error {
	const batch = 128
	var entries []*raft.Log
	flush := func() error {
		err := to.StoreLogs(entries)
		entries = nil
		return err
	}
	values, err := boltlog.Read(from, key, func(e *raft.Log) error {
		if entries = append(entries, e); len(entries) < batch {
			return nil
		}
		return flush()
	})
	if err != nil {
		return err
	}
	for name, value := range values {
		if err := to.Set([]byte(name), value); err != nil {
			return err
		}
	}
	return flush()
}
