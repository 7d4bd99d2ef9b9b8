package content

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/shoal-cluster/shoal/cluster/api"
)

// partialAge is how long a file that is still being written may stay unchanged before it counts as the remains of a crash.
const partialAge = time.Hour

// Collect removes the blobs that are not in keep, and were last stored or touched before a time.
func (s *Store) Collect(keep []api.Content, before time.Time) error {
	isKept := map[string]bool{}
	for _, c := range keep {
		for _, b := range c.Blobs {
			isKept[s.Path(c.Stack, b.Digest)] = true
		}
	}
	scopes, err := os.ReadDir(s.dir)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	for _, scope := range scopes {
		if scope.IsDir() {
			err = errors.Join(err, s.collectIn(filepath.Join(s.dir, scope.Name()), isKept, before))
		}
	}
	return err
}

func (s *Store) collectIn(dir string, isKept map[string]bool, before time.Time) error {
	s.collecting.Lock()
	defer s.collecting.Unlock()
	entries, err := os.ReadDir(dir)
	left := len(entries)
	for _, entry := range entries {
		path := filepath.Join(dir, entry.Name())
		limit := before
		if strings.HasPrefix(entry.Name(), partialPrefix) {
			limit = time.Now().Add(-partialAge)
		}
		if isKept[path] || !isOlder(entry, limit) {
			continue
		}
		err = errors.Join(err, os.Remove(path))
		left--
	}
	if err != nil || left > 0 {
		return err
	}
	return os.Remove(dir)
}

func isOlder(entry fs.DirEntry, limit time.Time) bool {
	info, err := entry.Info()
	return err == nil && info.ModTime().Before(limit)
}

// IsEmpty reports whether the store has no scope.
func (s *Store) IsEmpty() bool {
	scopes, _ := os.ReadDir(s.dir) // The directory does not exist before the first blob.
	return len(scopes) == 0
}

// DiskUsage returns the size of the files below some directories. Files that cannot be read do not count.
func DiskUsage(dirs ...string) (size uint64) {
	for _, dir := range dirs {
		_ = filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
			if err == nil && info.Mode().IsRegular() {
				size += uint64(info.Size())
			}
			return nil
		})
	}
	return size
}
